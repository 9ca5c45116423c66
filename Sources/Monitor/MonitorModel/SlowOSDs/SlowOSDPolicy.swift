import ClusterMap
import ClusterState
import Protocol
import Wire

/// Decides the stage of each OSD that `SlowOSDDetector` has found. The monitor applies the decisions, and health
/// explains them.
package struct SlowOSDPolicy {
    /// What should happen to an OSD that is slow, or was.
    struct Decision {
        var osd: OSDID
        var stage: SlowStage?
        /// The symptom; nil if the OSD is fast again.
        var reason: String?
        /// Why the OSD has this stage, and not the expected one.
        var explanation: String?
        var isReplaced = false
    }

    private let view: ClusterView
    private(set) var decisions: [Decision] = []

    /// After an OSD had to return, it stays for at least this long, so that a series of failures does not make it flap.
    private static let minSecondsAfterRecall: UInt64 = 30

    package init(_ view: ClusterView) {
        self.view = view
        let candidates = view.watch.slowOSDs.candidates(in: view.map)
        guard !candidates.isEmpty else { return }
        let safety = SetAsideSafety(view)
        let limit = limit(slowCount: candidates.count { suspicion(of: $0)?.isSlow == true })
        var aside = Set(
            candidates.filter { view.map.osds[$0]?.slowStage == .setAside && !view.records.slowOSD($0).isReplaced })
        for osd in candidates {
            guard let record = view.map.osds[osd] else { continue }
            var decision = decide(osd, record, safety, aside: aside)
            if let limit, let stage = decision.stage, limit.stage.map({ $0 <= stage }) ?? true {
                (decision.stage, decision.explanation, decision.isReplaced) = (limit.stage, limit.reason, false)
            }
            if decision.stage == .setAside, !decision.isReplaced { aside.insert(osd) }
            decisions.append(decision)
        }
    }

    private func suspicion(of osd: OSDID) -> Suspicion? { view.watch.slowOSDs.suspicion(of: osd, in: view.map) }

    /// The highest stage that any OSD may have, and why; nil if there is no limit.
    private func limit(slowCount: Int) -> (stage: SlowStage?, reason: String)? {
        guard view.map.supports(.slowOSDs) else {
            return (nil, "the cluster is below level \(ClusterFeature.slowOSDs.level)")
        }
        let action = view.records.value(.slowAction), setting = "\(DaemonOption.slowAction.name) is \(action ?? "")"
        if action == "warn" { return (nil, setting) }
        let running = view.map.osds.count { $0.value.isUp || $0.value.slowStage == .setAside }
        if 2 * slowCount > running { return (nil, "most OSDs are slow") }
        return action == "demote" ? (.demoted, setting) : nil
    }

    private func decide(_ osd: OSDID, _ record: OSDRecord, _ safety: SetAsideSafety, aside: Set<OSDID>) -> Decision {
        let stored = view.records.slowOSD(osd), suspicion = suspicion(of: osd), now = view.wallSeconds
        var decision = Decision(osd: osd, stage: record.slowStage ?? .demoted)
        if suspicion?.isSlow == false {
            let wait = stored.remainingBackoff(now: now)
            guard wait > 0 else { return Decision(osd: osd) }
            decision.explanation = "it must wait for another \(wait) s"
        } else {
            decision.reason = suspicion?.symptom.map { describe($0, of: osd, record) } ?? stored.reason
        }
        if record.slowStage == .setAside {
            decision.isReplaced = !record.isIn && (stored.isReplaced || safety.isClean)
            if !decision.isReplaced, let need = safety.need(for: osd, record) {
                (decision.stage, decision.explanation) = (.demoted, need)
            }
        } else if record.slowStage == .demoted, record.isUp, suspicion?.isPersistent == true {
            let wasRecalled = stored.changedAt > stored.demotedAt
            let isTooEarly =
                wasRecalled && (stored.changedAt..<stored.changedAt + Self.minSecondsAfterRecall).contains(now)
            decision.explanation =
                safety.obstacle(to: osd, besides: aside) ?? (isTooEarly ? "it has just returned" : nil)
            if decision.explanation == nil { decision.stage = .setAside }
        }
        return decision
    }

    private func describe(_ symptom: SlowSymptom, of osd: OSDID, _ record: OSDRecord) -> String {
        if case .stalls = symptom { return "its machine \(symptom.text)" }
        guard symptom.isOfLink else { return "its \(view.records.disk(of: osd)) \(symptom.text)" }
        return "its link \(Text.clean((record.clusterEndpoint ?? record.endpoint)?.host ?? "")) \(symptom.text)"
    }

    /// Adds the decisions to the next epoch. Returns the lines for the cluster log.
    package func apply(to draft: inout MapDraft) -> [(text: String, level: LogLine.Level)] {
        // The safety checks have not seen the other changes of this epoch.
        let isOutdated =
            draft.increment.mayMoveGroups(after: view.map) || draft.map.flags != view.map.flags
            || draft.records.maintenanceLock != view.records.maintenanceLock
        let valid = decisions.filter { !draft.settled.contains($0.osd) && !(isOutdated && $0.stage == .setAside) }
        return valid.compactMap { apply($0, to: &draft) }
    }

    private func apply(_ decision: Decision, to draft: inout MapDraft) -> (text: String, level: LogLine.Level)? {
        let osd = decision.osd
        var stored = view.records.slowOSD(osd)
        guard var record = draft.map.osds[osd],
            record.slowStage != decision.stage || stored.isReplaced != decision.isReplaced
        else { return nil }
        defer { draft.setRecord(MonitorRecords.slowOSDKey(osd), to: stored.json()) }
        stored.isReplaced = decision.isReplaced
        let before = record.slowStage
        guard before != decision.stage else { return nil }
        if before == nil { stored.recordDemotion(now: view.wallSeconds) }
        (stored.reason, stored.changedAt) = (decision.reason ?? stored.reason, view.wallSeconds)
        stored.isLink = suspicion(of: osd)?.symptom?.isOfLink ?? stored.isLink
        record.slowStage = decision.stage
        if decision.stage == .setAside {
            record.markDown(in: draft.epoch, isDead: false)
            draft.updateOSD(osd, record)
            return ("\(osd) is set aside in epoch \(draft.epoch): \(stored.reason)", .warning)
        }
        draft.set(osd, record)
        if before == nil { return ("\(osd) is demoted in epoch \(draft.epoch): \(stored.reason)", .warning) }
        guard let explanation = decision.explanation else {
            return ("\(osd) is fast again in epoch \(draft.epoch)", .info)
        }
        return ("\(osd) returns in epoch \(draft.epoch), because \(explanation)", .warning)
    }
}

extension SlowSymptom {
    fileprivate var isOfLink: Bool {
        switch self {
        case .disk, .stalls: false
        case .packetLoss, .delay: true
        }
    }

    /// What the disk or the link does.
    var text: String {
        switch self {
        case .disk(let latency, let peers):
            "takes \(latency / 1000) ms for a request, others \(TextFormat.decimal(Double(peers) / 1000, 1)) ms"
        case .stalls(let percent): "stands still for \(percent) % of the time"
        case .packetLoss(let share): "loses \(TextFormat.decimal(share * 100, 1)) % of its packets"
        case .delay(let milliseconds): "delays packets by \(milliseconds) ms"
        }
    }
}
