import ClusterMap
import Consensus
import Wire

/// An epoch as the value that monitors agree on: the increment, and the records that change with it. It does not
/// contain the map, because every monitor computes that itself.
extension MapLogEntry {
    /// The value that monitors agree on.
    var agreed: Entry { Entry(increment: increment, records: records, monitors: monitors) }

    /// Decodes an agreed value, for the epoch after `map`.
    init(_ agreed: Entry, after map: OSDMap) throws(WireError) {
        var reader = ByteReader(agreed.value)
        let (bytes, records) = try reader.versioned("epoch", supported: 1) { r, _ throws(WireError) in
            (try r.readBytes(atMost: MapLimits.encodedSize).compacted(), try RecordChange.list(from: &r))
        }
        let increment = try OSDMap.Increment(decoding: bytes)
        let members = increment.monitors.flatMap { Members($0) }
        guard agreed.members == members, members != nil || increment.monitors?.isEmpty != false else {
            throw WireError("the voters after epoch \(increment.epoch) are recorded inconsistently")
        }
        do throws(OSDMap.IncrementError) {
            self.init(
                increment: bytes, map: try map.applying(increment),
                mayMoveGroups: increment.isEmpty || increment.mayMoveGroups(after: map), records: records,
                monitors: increment.monitors)
        } catch { throw WireError("epoch \(increment.epoch) does not follow \(map.epoch): \(error)") }
    }
}

extension Entry {
    fileprivate init(increment: Bytes, records: [RecordChange], monitors: [MonitorRecord]?) {
        let value = Bytes.encoding(capacity: increment.count + 256) { writer in
            writer.versioned(1) { w in
                w.writeBytes(increment)
                w.writeArray(records) { $1.encode(into: &$0) }
            }
        }
        self.init(value: value, members: monitors.flatMap { Members($0) })
    }
}

extension Members {
    /// The monitors of a map; nil if the cluster has only ever had one monitor.
    init?(_ monitors: [MonitorRecord]) { self.init(monitors.map { MemberID($0.number) }) }
}

extension MapLog {
    /// A stored epoch, as the value that was agreed on.
    func readAgreedEntry(_ epoch: Epoch) throws(MapLogError) -> Entry {
        Entry(
            increment: try increment(epoch), records: try changes(of: epoch),
            monitors: try decodedIncrement(epoch).monitors)
    }
}
