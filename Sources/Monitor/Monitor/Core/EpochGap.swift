import ClusterMap
import Wire

/// What is left of consecutive epochs that were dropped. They have changed neither the placement of any PG, nor flags or
/// monitors. The log has the full map of the last one.
package struct EpochGap: Sendable {
    /// The last epoch before the gap.
    package private(set) var after: Epoch
    /// The checksums of the maps from `after` to `end`. They tell whether a peer's epoch belongs to this history.
    private var checksums: [UInt32]
    /// The last value of each record that has changed. So these lead from any epoch of the gap to its end.
    private var changes: [Bytes: RecordChange] = [:]

    private static let maxEpochs = 1 << 16
    private static let maxRecordBytes = 2 << 20

    /// An empty gap after an epoch.
    init(after known: KnownEpoch) { (after, checksums) = (known.epoch, [known.checksum]) }

    package var end: Epoch { Epoch(after.rawValue + UInt32(checksums.count) - 1) }
    var records: [RecordChange] { changes.values.sorted { $0.key < $1.key } }

    /// False if the gap is too large for a message.
    var isWithinLimits: Bool {
        checksums.count <= Self.maxEpochs + 1 && changes.count <= MonitorBounds.records
            && changes.values.reduce(0) { $0 + $1.key.count + ($1.value?.count ?? 0) } <= Self.maxRecordBytes
    }

    /// Nil unless the epoch is between `after` and `end`.
    func checksum(of epoch: Epoch) -> UInt32? {
        (after...end).contains(epoch) ? checksums[Int(epoch.rawValue - after.rawValue)] : nil
    }

    /// Adds the next epoch.
    mutating func append(checksum: UInt32, records: [RecordChange]) {
        checksums.append(checksum)
        for change in records { changes[change.key] = change }
    }

    func joined(with next: EpochGap) -> EpochGap {
        precondition(next.after == end, "a gap after \(next.after) does not continue one that ends at \(end)")
        var joined = self
        joined.checksums += next.checksums.dropFirst()
        joined.changes.merge(next.changes) { $1 }
        return joined
    }

    /// The part of the gap that follows one of its epochs.
    func rest(after epoch: Epoch) -> EpochGap {
        var rest = self
        rest.checksums.removeFirst(Int(epoch.rawValue - after.rawValue))
        rest.after = epoch
        return rest
    }

    /// The gap's last epoch, as an entry without an increment. Throws unless the gap continues `map`, and ends in `last`.
    func entry(leadingFrom map: OSDMap, to last: OSDMap) throws(WireError) -> MapLogEntry {
        guard checksum(of: map.epoch) == KnownEpoch(map).checksum, last.epoch == end,
            checksum(of: end) == KnownEpoch(last).checksum, end.rawValue % MonitorBounds.epochsBetweenFullMaps == 0,
            last.cluster == map.cluster, last.placesGroups(as: map), last.flags == map.flags,
            last.monitors == map.monitors
        else { throw WireError("the dropped epochs up to \(end) do not follow \(map.epoch)") }
        return MapLogEntry(increment: .empty, map: last, mayMoveGroups: false, records: records)
    }

    // MARK: Encoding

    func encode(into writer: inout ByteWriter) {
        writer.versioned(1) { w in
            w.writeU32(after.rawValue)
            w.writeArray(checksums) { $0.writeU32($1) }
            w.writeArray(records) { $1.encode(into: &$0) }
        }
    }

    init(from reader: inout ByteReader) throws(WireError) {
        let records: [RecordChange]
        (after, checksums, records) = try reader.versioned("gap", supported: 1) { r, _ throws(WireError) in
            (
                Epoch(try r.readU32()),
                try r.readArray(atMost: Self.maxEpochs + 1) { r throws(WireError) in try r.readU32() },
                try RecordChange.list(from: &r)
            )
        }
        guard checksums.count > 1, after < MonitorBounds.newestEpoch else { throw WireError("a gap without epochs") }
        for change in records { changes[change.key] = change }
    }
}
