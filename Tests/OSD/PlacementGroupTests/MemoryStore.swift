import PlacementGroup
import Protocol
import Storage
import Wire

/// A store in memory that tracks durability. Transactions become durable in order, and a crash keeps any prefix of the
/// pending ones.
struct MemoryStore {
    struct Object: Equatable {
        var data: [UInt8] = []
        var attributes: [Name: Bytes] = [:]
        var omap: [Bytes: Bytes] = [:]

        /// A debug build compares arrays much more slowly than `Bytes`.
        static func == (one: Self, other: Self) -> Bool {
            Bytes(one.data) == Bytes(other.data) && one.attributes == other.attributes && one.omap == other.omap
        }
    }

    struct Content {
        var objects: [ObjectID: Object] = [:]
        var pgs: [PGID: [Bytes: Bytes]] = [:]
        var blocks = BlockLocations()

        mutating func apply(_ transaction: Transaction) {
            for operation in transaction.operations {
                blocks.apply(operation, size: operation.object.flatMap { objects[$0]?.data.count } ?? 0)
                apply(operation)
            }
            if let (pg, entry) = transaction.logEntry { apply(.setPGKeys(pg, entries: [entry])) }
        }

        private mutating func apply(_ operation: Transaction.Operation) {
            switch operation {
            case .touch(let object): objects[object, default: Object()].data += []
            case .write(let object, let offset, let data):
                var content = objects[object, default: Object()]
                let end = Int(offset) + data.count
                if content.data.count < end {
                    content.data += [UInt8](repeating: 0, count: end - content.data.count)
                }
                content.data.replaceSubrange(Int(offset)..<end, with: data.array)
                objects[object] = content
            case .zero(let object, let offset, let length):
                guard var content = objects[object], offset < content.data.count else { return }
                for index in Int(offset)..<min(content.data.count, Int(offset + length)) { content.data[index] = 0 }
                objects[object] = content
            case .truncate(let object, let size):
                var content = objects[object, default: Object()]
                let missing = max(0, Int(size) - content.data.count)
                content.data = Array(content.data.prefix(Int(size))) + [UInt8](repeating: 0, count: missing)
                objects[object] = content
            case .remove(let object): objects[object] = nil
            case .setAttribute(let object, let name, let value):
                objects[object, default: Object()].attributes[name] = value
            case .removeAttribute(let object, let name): objects[object]?.attributes[name] = nil
            case .setOmap(let object, let entries):
                for entry in entries { objects[object, default: Object()].omap[entry.key] = entry.value }
            case .removeOmap(let object, let keys): for key in keys { objects[object]?.omap[key] = nil }
            case .clearOmap(let object): objects[object]?.omap = [:]
            case .removeOmapRange(let object, let from, let to):
                guard let omap = objects[object]?.omap else { return }
                objects[object]?.omap = omap.filter { key, _ in
                    key < from || to.map { !(key < $0) } ?? false
                }
            case .clone(let object, let target):
                if object != target { objects[target] = objects[object] }
            case .cloneRange(let object, let target, let offset, let length, let at):
                guard let source = objects[object] else { return }
                let piece = source.data.dropFirst(Int(offset)).prefix(Int(length))
                objects[target, default: Object()].data += []
                if !piece.isEmpty { apply(.write(target, offset: at, data: Bytes(Array(piece)))) }
            case .setPGKeys(let pg, let entries):
                for entry in entries { pgs[pg, default: [:]][entry.key] = entry.value }
            case .removePGKeys(let pg, let from, let to):
                pgs[pg] = pgs[pg]?.filter { $0.key < from || $0.key >= to }
            case .removeGroup(let pg): pgs[pg] = nil
            }
        }
    }

    private(set) var durable = Content()
    private(set) var current = Content()
    private(set) var pending: [(transaction: Transaction, slot: PGSlot)] = []

    /// Objects whose data fails its checksums.
    private(set) var rotten: Set<ObjectID> = []
    /// The number of leading bytes of these objects that are still readable.
    var soundBytes: UInt64 = 0
    /// A range of each of these objects fails its checksums, until the object is replaced.
    var badRanges: [ObjectID: Range<UInt64>] = [:]

    /// What may go wrong with a copy of an object.
    enum Rot: CaseIterable { case data, omap, attribute, info, missing, extra }

    /// Damages an object on the disk, without a transaction.
    mutating func rot(_ object: ObjectID, _ kind: Rot) {
        switch kind {
        case .data: rotten.insert(object)
        case .omap: both { $0.objects[object]?.omap[Bytes("rot")] = Bytes("x") }
        case .attribute: both { $0.objects[object]?.attributes["a"] = Bytes("rot") }
        case .info:
            guard var value = current.objects[object]?.attributes["_"]?.array else { return }
            value[value.count - 1] ^= 1
            both { $0.objects[object]?.attributes["_"] = Bytes(value) }
        case .missing: both { $0.apply(Transaction([.remove(object)])) }
        case .extra:
            both { $0.apply(Transaction([.remove(object), .write(object, offset: 0, data: Bytes([1, 2, 3]))])) }
        }
    }

    /// Sets an attribute directly, bypassing the PG.
    mutating func plant(_ name: Name, _ value: Bytes?, on object: ObjectID) {
        both { $0.objects[object]?.attributes[name] = value }
    }

    /// Makes the data of an object readable again.
    mutating func recover(_ object: ObjectID) { rotten.remove(object) }

    /// Replaces an object's data without making its checksums fail.
    mutating func replaceData(of object: ObjectID, with data: [UInt8]) { both { $0.objects[object]?.data = data } }

    private mutating func both(_ body: (inout Content) -> Void) {
        body(&current)
        body(&durable)
    }

    mutating func submit(_ transaction: Transaction, for slot: PGSlot) {
        current.apply(transaction)
        for operation in transaction.operations {
            switch operation {
            case .remove(let object), .truncate(let object, 0):
                rotten.remove(object)
                badRanges[object] = nil
            case .zero(let object, let offset, let length):
                guard let bad = badRanges[object], offset <= bad.lowerBound else { continue }
                let end = offset + length
                badRanges[object] = end < bad.upperBound ? max(end, bad.lowerBound)..<bad.upperBound : nil
            case .clone(let source, let target):
                badRanges[target] = badRanges[source]
                if !rotten.contains(source) { rotten.remove(target) }
            default: break
            }
        }
        pending.append((transaction, slot))
    }

    /// Makes the oldest transaction durable, and returns its PG.
    mutating func completeOldest() -> PGSlot {
        let (transaction, slot) = pending.removeFirst()
        durable.apply(transaction)
        return slot
    }

    mutating func crash(keeping count: Int) {
        for (transaction, _) in pending.prefix(count) { durable.apply(transaction) }
        pending.removeAll()
        current = durable
    }
}

/// Where the blocks of objects are. A clone shares the locations of its source, and each write takes new ones.
struct BlockLocations {
    private var locations: [ObjectID: [UInt64: Int]] = [:]
    private var last = 0

    subscript(object: ObjectID) -> [UInt64: Int] { locations[object] ?? [:] }

    /// The number of blocks in use.
    var count: Int { Set(locations.values.flatMap(\.values)).count }

    func isOwn(_ block: UInt64, by object: ObjectID) -> Bool {
        self[object][block].map { location in locations.values.count { $0[block] == location } == 1 } ?? false
    }

    static func blocks(of range: Range<UInt64>) -> Range<UInt64> {
        range.isEmpty ? 0..<0 : range.lowerBound / 4096..<(range.upperBound + 4095) / 4096
    }

    /// - Parameter size: of the operation's object before it.
    mutating func apply(_ operation: Transaction.Operation, size: Int) {
        switch operation {
        case .write(let object, let offset, let data):
            for block in Self.blocks(of: offset..<offset + UInt64(data.count)) { move(block, of: object) }
        case .zero(let object, let offset, let length): clear(offset..<offset + length, of: object, size: UInt64(size))
        case .truncate(let object, let newSize):
            clear(newSize..<max(newSize, UInt64(size)), of: object, size: UInt64(size))
        case .remove(let object): locations[object] = nil
        case .clone(let source, let target): locations[target] = locations[source]
        default: break
        }
    }

    private mutating func move(_ block: UInt64, of object: ObjectID) {
        last += 1
        locations[object, default: [:]][block] = last
    }

    private mutating func clear(_ range: Range<UInt64>, of object: ObjectID, size: UInt64) {
        for block in Self.blocks(of: range.clamped(to: 0..<size)) where self[object][block] != nil {
            let isWhole = range.lowerBound <= block * 4096 && range.upperBound >= min(size, (block + 1) * 4096)
            if isWhole { locations[object]?[block] = nil } else { move(block, of: object) }
        }
    }
}

/// A generator that gives the same numbers for the same seed on every machine (SplitMix64).
struct SeededGenerator: RandomNumberGenerator {
    private var state: UInt64

    init(seed: UInt64) { state = seed }

    mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        var z = state
        z = (z ^ (z >> 30)) &* 0xbf58_476d_1ce4_e5b9
        z = (z ^ (z >> 27)) &* 0x94d0_49bb_1331_11eb
        return z ^ (z >> 31)
    }

    mutating func chance(_ percent: Int) -> Bool { Int.random(in: 0..<100, using: &self) < percent }
}
