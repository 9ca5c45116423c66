import ObjectStore
import Storage
import StoreCheck
import Wire

/// Reads a whole stream without writing anything, to find out whether it is complete and what it needs.
struct ImportCheck {
    let identity: StoreIdentity
    let path: String
    private(set) var pgs: [PGID] = []
    /// The object range of each PG.
    private var ranges: [ObjectRange] = []
    /// The disk space that the objects' data takes, in bytes.
    private(set) var space: UInt64 = 0
    private var objects: UInt64 = 0
    /// Bytes of the largest set of keys that goes into the store in one step.
    private var largestStep = 0
    /// The last unit of the present object that has data.
    private var lastUnit: UInt64?
    /// The size of that object, if it is small enough to share a unit.
    private var small: UInt64?

    init(identity: StoreIdentity, path: String) {
        self.identity = identity
        self.path = path
    }

    mutating func scanStream(_ stream: ExportStream.Reader) throws(StoreError) {
        var stream = stream
        guard stream.cluster == identity.cluster else {
            throw StoreError(
                .otherCluster,
                "the export is of cluster \(stream.cluster), the store in \(path) belongs to \(identity.cluster)")
        }
        var pg: PGID?
        var object: ObjectID?
        // The versions of that object so far, and the base of the next one.
        var versions: Set<ObjectID> = []
        var base: ObjectID?
        // The number of low hash bits that all objects of the PG share with its seed. This is at least what its range
        // requires.
        var sharedBits = 0
        while true {
            let frame = try stream.next()
            if let base = base.take() {
                guard case .object(let next, _, _) = frame, next != base, next.isSameObject(as: base),
                    versions.contains(base)
                else { throw Self.outOfOrder("base \(base)") }
            }
            switch frame {
            case .base(let found): base = found
            case .group(let found):
                guard pg == nil, !pgs.contains(found) else { throw Self.outOfOrder("group \(found)") }
                (pg, object) = (found, nil)
                pgs.append(found)
                sharedBits = UInt32.bitWidth
            case .object(let found, let size, _):
                small = size <= UInt64(StoreLimits.maxSmallObjectBytes) ? size : nil
                if object?.isSameObject(as: found) != true { versions.removeAll() }
                versions.insert(found)
                object = found
                lastUnit = nil
                objects += 1
                if pgs.isEmpty, let shard = ShardID(stored: found), !shard.isPartial, shard.stored == found {
                    continue
                }
                guard let pg, PGOwnership.mayHold(pg, found) else { throw Self.outOfOrder("object \(found)") }
                sharedBits = min(sharedBits, (found.hash ^ pg.seed).trailingZeroBitCount)
            case .data(let offset, let bytes):
                guard object != nil else { throw Self.outOfOrder("data") }
                recordSpaceNeeded(offset..<offset + UInt64(bytes.count))
            case .zeros(let range):
                guard object != nil else { throw Self.outOfOrder("zeros") }
                recordSpaceNeeded(range)
            case .hole:
                guard object != nil else { throw Self.outOfOrder("a hole") }
            case .omap(let entries):
                guard object != nil, pg != nil else { throw Self.outOfOrder("omap keys") }
                recordSpaceNeeded(entries)
            case .keys(let entries):
                guard let found = pg else { throw Self.outOfOrder("keys") }
                recordSpaceNeeded(entries)
                // Exports by earlier releases do not record the PG's range. The range must at least cover the exported
                // objects.
                let said = entries.first { $0.key == ObjectRange.groupKey }
                ranges.append(
                    try said.map { entry throws(StoreError) in try Self.decodeRange(of: found, entry.value) }
                        ?? ObjectRange(pool: found.pool, seed: found.seed, bits: sharedBits))
                pg = nil
                object = nil
            case .end(let countedPGs, let countedObjects):
                guard pg == nil, countedPGs == UInt64(pgs.count), countedObjects == objects else {
                    throw Self.outOfOrder("the end")
                }
                return
            }
        }
    }

    /// Counts the space of a range of the present object.
    private mutating func recordSpaceNeeded(_ range: Range<UInt64>) {
        let unitSize = UInt64(StoreLimits.unitSize)
        let first = range.lowerBound / unitSize, last = (range.upperBound - 1) / unitSize
        if let small {
            // Small objects of this size are packed into shared units. An object over half a unit takes a whole one.
            let blocks = max(1, (small + UInt64(StoreLimits.blockSize) - 1) / UInt64(StoreLimits.blockSize))
            space += lastUnit == nil ? unitSize / (UInt64(StoreLimits.blocksPerUnit) / blocks) : 0
        } else {
            space += (last - first + (first == lastUnit ? 0 : 1)) * unitSize
        }
        lastUnit = last
    }

    private mutating func recordSpaceNeeded(_ entries: [KeyValue]) {
        // Each key also takes space for its length fields and the store's key prefix.
        largestStep = max(largestStep, entries.reduce(0) { $0 + $1.key.count + $1.value.count + 32 })
    }

    private static func outOfOrder(_ what: String) -> StoreError {
        StoreError(.foreign, "the export is invalid: \(what) is out of order")
    }

    static func decodeRange(of pg: PGID, _ value: Bytes) throws(StoreError) -> ObjectRange {
        do throws(WireError) {
            return try ObjectRange(of: pg, decoding: value)
        } catch {
            throw StoreError(.foreign, "\(error)")
        }
    }

    /// Throws if an existing PG overlaps an imported PG because they date from different values of `pg_num`. The import
    /// would overwrite objects. Also, at the epoch of the change, the OSD would split or merge the older PG again, on
    /// top of the newer PG.
    ///
    /// PGs from earlier releases have no recorded range. They are assumed to cover the widest range that their seed
    /// allows.
    private func requireNoOverlap(with store: DiskStore, _ present: [PGID], _ path: String) throws(StoreError) {
        for other in present {
            let said = try store.recordedRange(of: other)
            let covered = said ?? PGOwnership.range(of: other)
            guard let index = ranges.firstIndex(where: { $0.overlaps(covered) }) else { continue }
            let reason =
                said == nil
                ? "which may cover objects of PG \(pgs[index]) of the export: start its OSD once, to find out"
                : "which covers objects of PG \(pgs[index]) of the export: pg_num was changed between the two"
            throw StoreError(.exists, "the store in \(path) has group \(other), \(reason)")
        }
    }

    /// Throws when the store cannot take the PGs.
    func requireCompatible(with store: DiskStore, _ path: String) throws(StoreError) {
        let present = try store.groups()
        if let pg = pgs.first(where: { present.contains($0) }) {
            throw StoreError(.exists, "the store in \(path) has group \(pg) already")
        }
        try requireNoOverlap(with: store, present, path)
        let limit = StoreLimits.largestTransaction(journal: store.journalLength)
        guard largestStep < limit else {
            throw StoreError(
                .noSpace,
                "the export has \(largestStep >> 20) MiB of keys that belong together, the journal of the store in \(path) "
                    + "takes \(limit >> 20) MiB in one step: format it with a larger one")
        }
        let usage = store.usage
        let needed = space
        guard Double(usage.used + needed) <= Double(usage.total) * StoreLimits.recoveryRatio else {
            throw StoreError(
                .noSpace,
                "the export needs \(needed >> 20) MiB, the store in \(path) has \(usage.available >> 20) MiB left")
        }
    }
}
