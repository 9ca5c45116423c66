import ObjectStore
import PlacementGroup
import Protocol
import Storage
import StoreCheck
import Wire

/// Writes PGs into a stream.
struct PGExport {
    var owner: OfflineStoreDriver
    let ownership: PGOwnership
    /// Whether the stream may have the frames of its third version.
    let hasDeltas: Bool
    var writer: ExportStream.Writer
    private var summary = TransferSummary()
    /// The versions of the present object that may be the base of the next one.
    private var bases: [ObjectID] = []

    private static let listed = 1000
    /// Omap entries read at a time. Each may be a megabyte large.
    private static let omapEntries = 64
    private static let pgKeys = 1024
    private static let baseOmapBytes = 32 << 10

    init(owner: OfflineStoreDriver, ownership: PGOwnership, hasDeltas: Bool, writer: ExportStream.Writer) {
        self.hasDeltas = hasDeltas
        self.owner = owner
        self.ownership = ownership
        self.writer = writer
    }

    mutating func write(_ pg: PGID, _ progress: (UInt64) -> Void) throws(StoreError) {
        try writer.append(.group(pg))
        summary.groups += 1
        var after: ObjectID?
        while true {
            let found = try owner.store.list(PGOwnership.range(of: pg), after: after, limit: Self.listed)
            for object in found where ownership.group(of: object) == pg {
                try write(object)
                summary.objects += 1
                progress(summary.objects)
            }
            guard found.count == Self.listed, let last = found.last else { break }
            after = last
        }
        var keys: [KeyValue] = []
        while true {
            let from = keys.last.map { Bytes($0.key.array + [0]) } ?? .empty
            let found = try owner.store.pgKeys(pg, from: from, to: ChangeHistory.firstKey, limit: Self.pgKeys)
            keys += found
            if found.count < Self.pgKeys { break }
        }
        summary.keys += UInt64(keys.count)
        try writer.append(.keys(keys))
    }

    /// Writes the shards of a range, except those that are still being rebuilt.
    mutating func write(shards range: ObjectRange) throws(StoreError) {
        var after: ObjectID?
        repeat {
            let found = try owner.store.list(range, after: after, limit: Self.listed)
            for object in found where ShardID(stored: object)?.isPartial == false {
                try write(object)
                summary.shards += 1
            }
            after = found.count == Self.listed ? found.last : nil
        } while after != nil
    }

    mutating func finish() throws(StoreError) -> TransferSummary {
        try writer.append(.end(groups: summary.groups, objects: summary.objects + summary.shards))
        return summary
    }

    private mutating func write(_ object: ObjectID) throws(StoreError) {
        let size = try owner.store.stat(object) ?? 0
        bases = bases.suffix(PGLimits.baseCandidates).filter { $0.isSameObject(as: object) }
        let delta = try owner.store.delta(of: object, fromClosestOf: bases.reversed())
        if let delta { try writer.append(.base(delta.base)) }
        // A clone logs the whole omap of its base.
        if hasDeltas, try owner.store.omapSize(object, limit: Self.baseOmapBytes) <= Self.baseOmapBytes {
            bases.append(object)
        }
        try writer.append(.object(object, size: size, attributes: try owner.store.attributes(object)))
        var next: Bytes? = .empty
        while let from = next {
            let found = try owner.store.omap(object, from: from, limit: Self.omapEntries)
            next = found.count < Self.omapEntries ? nil : found.last.map { Bytes($0.key.array + [0]) }
            // Small entries share a frame, large ones get their own.
            var rest = found[...]
            while !rest.isEmpty {
                var bytes = 0
                let fitting = rest.prefix { entry in
                    bytes += entry.key.count + entry.value.count
                    return bytes <= ExportStream.omapBytes
                }
                let frame = fitting.isEmpty ? rest.prefix(1) : fitting
                try writer.append(.omap(Array(frame)))
                rest = rest.dropFirst(frame.count)
            }
            summary.keys += UInt64(found.count)
        }
        let stored = RangeSet(try owner.store.extents(object))
        let changed = delta.map { RangeSet($0.differences) } ?? stored
        let written = changed.intersection(stored)
        for offset in stride(from: 0, to: size, by: ExportStream.dataBytes) {
            try write(written.intersection(RangeSet(offset..<offset + UInt64(ExportStream.dataBytes))), of: object)
        }
        for hole in changed.subtracting(stored).ranges { try writer.append(.hole(hole)) }
    }

    /// Writes ranges that are close enough for one read.
    private mutating func write(_ set: RangeSet<UInt64>, of object: ObjectID) throws(StoreError) {
        guard let start = set.ranges.first?.lowerBound, let end = set.ranges.last?.upperBound else { return }
        let data = try owner.read(object, start, Int(end - start))
        for range in set.ranges {
            let bytes = data[Int(range.lowerBound - start)..<Int(range.upperBound - start)]
            try writer.append(hasDeltas && bytes.isAllZero ? .zeros(range) : .data(offset: range.lowerBound, bytes))
            summary.dataBytes += UInt64(range.count)
        }
    }
}
