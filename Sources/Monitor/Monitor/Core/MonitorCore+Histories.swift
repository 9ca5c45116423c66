import ClusterMap
import Protocol
import Wire

/// Refuses OSDs with epochs of another history. `HistoryRecords.swift` explains why.
extension MonitorCore {
    /// How an OSD's epoch compares with this monitor's epoch of the same number.
    enum HistoryMatch { case same, lost, other }

    func historyMatch(of known: KnownEpoch) -> HistoryMatch {
        guard known.epoch > Epoch(1), known.epoch <= map.epoch else { return .same }
        // Rebuilt epochs have other checksums. The OSD has compared them with its archive itself.
        guard !records.isBeforeRebuild(known.epoch) else { return .same }
        if let own = process.checksum(ofDropped: known.epoch) { return own == known.checksum ? .same : .other }
        guard let bytes = process.increment(known.epoch), let own = try? OSDMap.Increment(decoding: bytes) else {
            return .same
        }
        // Our epoch is a placeholder for a lost epoch, and the OSD may know the original. After a placeholder, every PG
        // queries all its OSDs before it serves.
        if own.isEmpty { return .lost }
        return own.resultChecksum == known.checksum ? .same : .other
    }

    /// True for an OSD with another history, which must not come up. The finding is recorded.
    func hasOtherHistory(_ boot: OSDBoot, _ draft: inout MapDraft) -> Bool {
        let key = MonitorRecords.divergedKey(boot.id)
        switch boot.known.map(historyMatch) ?? .same {
        case .same: break
        case .lost:
            logEvent(
                "\(boot.id) comes back from epoch \(boot.known?.epoch ?? .none), which the monitors have lost",
                .warning, &draft)
        case .other:
            let epoch = Bytes("\(boot.known?.epoch ?? .none)")
            if draft.records[key] != epoch {
                draft.setRecord(key, to: epoch)
                logEvent(
                    "\(boot.id) is refused: it knows another epoch \(String(epoch)) than this cluster", .error, &draft)
            }
            return true
        }
        if draft.records[key] != nil { draft.setRecord(key, to: nil) }
        return false
    }
}
