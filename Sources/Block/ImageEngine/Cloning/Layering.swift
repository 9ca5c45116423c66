import Protocol
import RADOS
import Wire

/// An open clone's state: its layers, the cached block ownership and the pending queries. See `Image+Cloning.swift`.
final class Layering {
    /// The cached blocks that an object owns.
    struct CachedOwnBlocks {
        var own: OwnBlocks
        /// True if the set is complete. Otherwise, the object may own more blocks.
        var isComplete: Bool
    }

    /// One image of the stack.
    struct Layer {
        let prefix: [UInt8]
        let layout: ImageLayout
        /// The snapshot that is read; nil for the open image, which has its own scope.
        let scope: SnapshotScope?
        /// The overlap with the next layer in bytes; 0 for none.
        var overlap: UInt64
        /// True if this layer may be flattened, and the next layer removed, before this client is notified.
        let mayLoseParent: Bool
        var known: [UInt64: CachedOwnBlocks] = [:]
    }

    /// The open image followed by its ancestors, the nearest first.
    var layers: [Layer]
    /// In objects that begin before this offset, writers mark the blocks that they write as owned.
    var marked: UInt64
    /// True for a whole-object clone, as `rbd` creates them. An object that exists is complete, and records no own
    /// blocks.
    let hasWholeObjects: Bool

    /// A part of the image that is being combined from the layers.
    struct ReadAssembly {
        enum Purpose { case read, fill, extents(hasDepth: Bool) }
        let purpose: Purpose
        /// The request part that needs the result.
        let part: RequestPart
        /// The ranges to fill, in bytes of the image.
        var ranges: [Range<UInt64>] = []
        var outstanding = 0
        var errno: Int32 = 0
        var pieces: [(offset: UInt64, data: Bytes)] = []
        var extents: [DepthExtent] = []
    }
    var assemblies = Slots<ReadAssembly>()

    /// A request that is in progress or queued.
    enum PendingQuery {
        case layer(LayerQuery)
        /// A change that marks this range of an object as owned.
        case take(RequestPart, object: UInt64, range: Range<UInt64>?)
        /// A change to an object of a whole-object clone, which may create the object.
        case change(RequestPart, object: UInt64)
        /// The copy-up of an object of a whole-object clone, which precedes this part's change.
        case copyUp(RequestPart, object: UInt64)
    }
    private var pendingQueries = Slots<PendingQuery>()
    /// The number of layer queries in flight, and the queries that wait for a free slot.
    private var activeQueries = 0
    private var waiting: [Int] = []

    /// The parts that are queued on an object while an earlier part fetches blocks from the parent.
    struct Queue {
        var isFetching = false
        var parts: [RequestPart] = []
    }
    var queues: [UInt64: Queue] = [:]
    /// For each object, the number of changes in flight that mark blocks as owned.
    private var changing: [UInt64: Int] = [:]
    /// Changes whenever the cache of the image's own blocks may have become incomplete.
    var cacheGeneration = 0
    /// Whether another client that has the image open may change it without notifying us first; nil until the header
    /// was read.
    var hasOtherWriters: Bool?
    /// True if the objects of all layers have the same layout, so that a byte of the image has the same object and
    /// offset in each.
    let isUniform: Bool
    /// For each object, the ancestor layer that holds all of it. An entry never changes.
    private(set) var soleLayers: [UInt64: Int] = [:]

    init(
        prefix: [UInt8], layout: ImageLayout, overlap: UInt64, marked: UInt64, hasWholeObjects: Bool,
        below: [ImageLayer]
    ) {
        self.marked = marked
        self.hasWholeObjects = hasWholeObjects
        isUniform = below.allSatisfy { $0.layout == layout }
        layers =
            [Layer(prefix: prefix, layout: layout, scope: nil, overlap: overlap, mayLoseParent: hasWholeObjects)]
            + below.map {
                Layer(
                    prefix: $0.prefix, layout: $0.layout, scope: SnapshotScope(snap: $0.snap),
                    overlap: $0.overlap, mayLoseParent: $0.flattensDeeply)
            }
    }

    // MARK: Queries

    /// Records a query to a layer. Returns its number, or nil if it has to wait: an image with larger objects than its
    /// parent would otherwise send thousands of queries at once.
    func registerPending(_ layerQuery: LayerQuery) -> Int? {
        let queryID = pendingQueries.add(.layer(layerQuery))
        guard activeQueries < ImageLimits.layerQueriesInFlight else {
            waiting.append(queryID)
            return nil
        }
        activeQueries += 1
        return queryID
    }

    /// Ends a layer query, and returns a queued query that can start now.
    func endQuery() -> (queryID: Int, layerQuery: LayerQuery)? {
        activeQueries -= 1
        guard !waiting.isEmpty else { return nil }
        activeQueries += 1
        let queryID = waiting.removeFirst()
        guard case .layer(let layerQuery) = pendingQueries[queryID] else {
            preconditionFailure("a change does not wait here")
        }
        return (queryID, layerQuery)
    }

    /// Records a change that marks blocks of an object as owned. Returns its number.
    func registerPending(_ change: PendingQuery, on object: UInt64) -> Int {
        changing[object, default: 0] += 1
        return pendingQueries.add(change)
    }

    func endChange(of object: UInt64) {
        let left = (changing[object] ?? 1) - 1
        changing[object] = left > 0 ? left : nil
    }

    /// True while changes in flight mark blocks of the object as owned.
    func isChanging(_ object: UInt64) -> Bool { changing[object] != nil }

    /// Removes and returns a request whose reply has arrived.
    func takePendingQuery(_ queryID: Int) -> PendingQuery { pendingQueries.remove(queryID) }

    // MARK: Known blocks

    /// Records the own blocks of an object.
    func cacheOwnBlocks(_ own: OwnBlocks, isComplete: Bool, _ layer: Int, _ object: UInt64) {
        if layers[layer].known.count >= ImageLimits.rememberedObjects, layers[layer].known[object] == nil {
            layers[layer].known.removeAll(keepingCapacity: true)
        }
        var known = layers[layer].known[object] ?? CachedOwnBlocks(own: .none, isComplete: false)
        known.own.formUnion(own)
        known.isComplete = known.isComplete || isComplete
        layers[layer].known[object] = known
    }

    /// Records that this ancestor layer holds all of an object.
    func recordSoleLayer(opened layer: Int, of object: UInt64) {
        if soleLayers.count >= ImageLimits.rememberedObjects { soleLayers.removeAll(keepingCapacity: true) }
        soleLayers[object] = layer
    }

    /// Drops the image's cached blocks. Called when other clients gain or lose the right to write to the image.
    func invalidateOwnBlockCache() {
        cacheGeneration += 1
        layers[0].known.removeAll()
    }

    /// Drops all cached blocks, because a layer may have gained objects that were known to be missing.
    func invalidateAllBlockCaches() {
        invalidateOwnBlockCache()
        for index in layers.indices { layers[index].known.removeAll() }
        soleLayers.removeAll()
    }

    /// True if the image's object is known to own these blocks.
    func owns(_ range: Range<UInt64>, _ object: UInt64) -> Bool {
        layers[0].known[object]?.own.contains(range) ?? false
    }
}

/// A query to one layer of a clone: which of these ranges an object owns there, and their data.
struct LayerQuery {
    /// The index of the `ReadAssembly` that needs the reply.
    let gathering: Int
    /// 0 is the image itself.
    let layer: Int
    let object: UInt64
    /// The ranges, in image offsets.
    let ranges: [Range<UInt64>]
    /// True if the object must also report which blocks it owns. Otherwise it owns all of these ranges.
    let needsOwnBlocks: Bool
    /// The overlap with the next layer when the query was sent. An object that the reply reports as missing may have
    /// been copied up since.
    let overlap: UInt64
    /// The value of `Layering.cacheGeneration` when the query was made.
    let cacheGeneration: Int
}

/// A table of values whose small integer keys are reused.
struct Slots<Value> {
    private var values: [Value?] = []
    private var free: [Int] = []

    mutating func add(_ value: Value) -> Int {
        if let index = free.popLast() {
            values[index] = value
            return index
        }
        values.append(value)
        return values.count - 1
    }

    mutating func remove(_ index: Int) -> Value {
        guard index < values.count, let value = values[index] else { preconditionFailure("\(index) is not in use") }
        values[index] = nil
        free.append(index)
        return value
    }

    subscript(index: Int) -> Value {
        get {
            guard let value = values[index] else { preconditionFailure("\(index) is not in use") }
            return value
        }
        _modify {
            guard values[index] != nil else { preconditionFailure("\(index) is not in use") }
            yield &values[index]!
        }
    }
}
