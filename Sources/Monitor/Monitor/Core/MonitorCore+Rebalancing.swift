import ClusterMap
import Protocol
import Wire

/// Decides when the balancer and automatic `pg_num` take their next step.
struct RebalanceTracker {
    private var lastCheck: UInt64 = 0
    private var healthySince: UInt64?

    /// A check takes time for every PG, so with more PGs it runs less often.
    mutating func isCheckDue(now: UInt64, pgs: Int) -> Bool {
        guard now - lastCheck >= 1000 + UInt64(pgs) / 4 else { return false }
        lastCheck = now
        return true
    }

    /// True each time the cluster has been healthy for a whole interval.
    mutating func isStepDue(isHealthy: Bool, now: UInt64, interval: UInt64) -> Bool {
        healthySince = isHealthy ? healthySince ?? now : nil
        guard let since = healthySince, now - since >= interval else { return false }
        healthySince = nil
        return true
    }
}

extension MonitorCore {
    func watchRebalancing() {
        let now = process.nowMilliseconds, pgs = map.pools.values.reduce(0) { $0 + Int($1.groupCount) }
        guard map.supports(.rebalancing), rebalancing.isCheckDue(now: now, pgs: pgs) else { return }
        let view = view
        let interval = view.setting(.rebalanceInterval) * 1000
        if rebalancing.isStepDue(isHealthy: view.rebalancingObstacle == nil, now: now, interval: interval) {
            submitChange(.rebalance)
        }
    }

    /// Takes one step. `pg_num` comes first, because it changes what the balancer has to do.
    func prepareRebalancing(_ draft: inout MapDraft) {
        let view = view
        // The view does not have the other changes of this epoch.
        guard draft.isEmpty, view.rebalancingObstacle == nil, !scalePool(view, &draft), view.isBalancerOn else {
            return
        }
        let step = view.balancerStep
        guard step.moves > 0, step.overfilled == nil else { return }
        draft.set(step.changes)
        logEvent("the balancer moves \(step.moves) copies of PGs in epoch \(draft.epoch)", &draft)
    }

    /// Changes the `pg_num` of the first pool that needs it. False if none does.
    private func scalePool(_ view: ClusterView, _ draft: inout MapDraft) -> Bool {
        let autoscaler = Autoscaler(view)
        for pool in map.poolsInOrder where Autoscaler.mode(of: pool.id, records, map.flags) == .on {
            guard let target = autoscaler.estimate(pool).target, target != pool.groupCount,
                autoscaler.blockingReason(for: pool, reaching: target) == nil
            else { continue }
            let changed = autoscaler.step(of: pool, towards: target), next = changed.wantedPlacementGroupCount
            draft.set(changed)
            draft.setRecord(
                MonitorRecords.key(of: Autoscaler.targetOption, of: pool.id),
                to: next == target ? nil : Bytes("\(target)"))
            logEvent("pool '\(pool.name)' gets pg_num \(next) in epoch \(draft.epoch), on its way to \(target)", &draft)
            return true
        }
        return false
    }
}
