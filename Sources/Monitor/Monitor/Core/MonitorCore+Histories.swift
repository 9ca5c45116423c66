import ClusterMap
import Protocol
import Wire

/// Refuses OSDs with epochs of another history. `HistoryRecords.swift` explains why.
extension MonitorCore {
    /// How an epoch that an OSD knows relates to the one with the same number here.
    enum Kinship { case same, lost, other }

    func kinship(of known: KnownEpoch) -> Kinship {
        guard known.epoch > Epoch(1), known.epoch <= map.epoch else { return .same }
        guard let bytes = process.increment(known.epoch), let own = try? OSDMap.Increment(decoding: bytes) else {
            return .same
        }
        // This epoch replaces a lost one, which may be the one that the OSD knows. Every group then asks all its OSDs
        // before it serves.
        if own.isEmpty { return .lost }
        return own.resultChecksum == known.checksum ? .same : .other
    }

    /// True for an OSD that must not come up. This is recorded.
    func isEstranged(_ boot: OSDBoot, _ draft: inout MapDraft) -> Bool {
        let key = MonitorRecords.estranged(boot.id)
        switch boot.known.map(kinship) ?? .same {
        case .same: break
        case .lost:
            tell(
                "\(boot.id) comes back from epoch \(boot.known?.epoch ?? .none), which the monitors have lost",
                .warning, &draft)
        case .other:
            let epoch = Bytes("\(boot.known?.epoch ?? .none)")
            if draft.records[key] != epoch {
                draft.setRecord(key, to: epoch)
                tell("\(boot.id) is refused: it knows another epoch \(epoch) than this cluster", .error, &draft)
            }
            return true
        }
        if draft.records[key] != nil { draft.setRecord(key, to: nil) }
        return false
    }
}
