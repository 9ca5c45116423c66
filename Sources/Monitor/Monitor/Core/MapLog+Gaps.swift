import ClusterMap
import KeyValueStore
import Wire

/// The gaps of a `MapLog`. It changes when a write is prepared, so readers never ask for keys that the write removes.
struct GapTable {
    /// The dropped epochs, in order.
    fileprivate var ranges: [ClosedRange<Epoch>] = []
    /// The gap that is being written in place of epochs of this log.
    fileprivate var unwritten: EpochGap?
    /// The epochs up to this full map have been dropped, or must stay.
    fileprivate var examined = Epoch(MonitorBounds.epochsBetweenFullMaps)

    init() {}

    /// Reads the table from a store.
    init(in store: any KeyValueStore) throws(MapLogError) {
        do throws(KeyValueError) {
            try store.scan(from: Self.prefix, to: Bytes("m/gap0")) { key, _ in
                var reader = ByteReader(key[Self.prefix.count..<key.count])
                if let first = try? reader.readU32().byteSwapped, let last = try? reader.readU32().byteSwapped,
                    first <= last
                {
                    add(Epoch(first)...Epoch(last))
                }
                return true
            }
        } catch { throw MapLogError(error.description) }
    }

    private static let prefix = Bytes("m/gap/")

    fileprivate static func key(_ range: ClosedRange<Epoch>) -> Bytes {
        .encoding { writer in
            writer.writeRaw(prefix)
            for epoch in [range.lowerBound, range.upperBound] { writer.writeU32(epoch.rawValue.byteSwapped) }
        }
    }

    fileprivate mutating func add(_ range: ClosedRange<Epoch>) {
        if ranges.last?.lowerBound == range.lowerBound { ranges.removeLast() }
        ranges.append(range)
        examined = range.upperBound
    }
}

/// Drops old epochs that no OSD needs, in the stretches between two full maps. Each monitor does this by itself.
extension MapLog {
    /// The next gap that ends at `epoch` or later; nil if there is none.
    func nextGap(from epoch: Epoch) -> ClosedRange<Epoch>? {
        guard gaps.ranges.last.map({ $0.upperBound >= epoch }) == true else { return nil }
        return gaps.ranges.first { $0.upperBound >= epoch && $0.upperBound <= last }
    }

    /// The dropped epochs around this one; nil if the log has it.
    func droppedRange(around epoch: Epoch) -> ClosedRange<Epoch>? {
        nextGap(from: epoch).flatMap { $0.contains(epoch) ? $0 : nil }
    }

    /// The gap that has replaced this epoch; nil if the log has it.
    package func gap(around epoch: Epoch) throws(MapLogError) -> EpochGap? {
        guard let range = droppedRange(around: epoch) else { return nil }
        if let gap = gaps.unwritten, gap.end == range.upperBound { return gap }
        var reader = ByteReader(try readVerified(GapTable.key(range), "gap before epoch \(range.upperBound)"))
        do throws(WireError) { return try EpochGap(from: &reader) } catch {
            throw MapLogError("the gap before epoch \(range.upperBound) in the monitor's store is damaged: \(error)")
        }
    }

    /// Examines the next old stretch, and returns the write that drops it. Nil if there is none, or it must stay. No other
    /// write may be in progress.
    func prepareDrop() throws(MapLogError) -> MonitorWrite? {
        gaps.unwritten = nil
        let start = gaps.examined, end = Epoch(start.rawValue + MonitorBounds.epochsBetweenFullMaps)
        guard end.rawValue + MonitorBounds.newestEpochsKept <= last.rawValue else { return nil }
        gaps.examined = end
        let previous = try gap(around: start)
        guard try !mayHaveMovedPGs(after: start, through: end),
            var gap = try summarize(start.next...end, after: previous?.checksum(of: start)), gap.isWithinLimits
        else { return nil }
        var batch = KeyBatchWriter()
        batch.removeRange(Key.increment(start.next), Key.increment(end.next))
        batch.removeRange(Key.change(start.next), Key.change(end.next))
        if let previous, case let joined = previous.joined(with: gap), joined.isWithinLimits {
            gap = joined
            for key in [GapTable.key(previous.after.next...start), Key.full(start), Key.lastMoveKey(start)] {
                batch.remove(key)
            }
        }
        put(gap, into: &batch)
        gaps.unwritten = gap
        return MonitorWrite(batch: batch.finish())
    }

    /// Nil if one of the epochs changes the flags or the monitors.
    private func summarize(_ epochs: ClosedRange<Epoch>, after known: UInt32?) throws(MapLogError) -> EpochGap? {
        let before = epochs.lowerBound.previous
        let checksum = if let known { known } else { try decodedIncrement(before).resultChecksum }
        var gap = EpochGap(after: KnownEpoch(epoch: before, checksum: checksum))
        while gap.end < epochs.upperBound {
            let increment = try decodedIncrement(gap.end.next)
            guard increment.flags == nil, increment.monitors == nil else { return nil }
            gap.append(checksum: increment.resultChecksum, records: try changes(of: increment.epoch))
        }
        return gap
    }

    func put(_ gap: EpochGap, into batch: inout KeyBatchWriter) {
        batch.put(GapTable.key(gap.after.next...gap.end), Self.withChecksum(.encoding { gap.encode(into: &$0) }))
        gaps.add(gap.after.next...gap.end)
    }
}
