import Protocol
import Wire

/// Read leases. An OSD serves reads without contacting the other members of the acting set, but only while it has a
/// lease from each of them. A newer interval cannot serve without a member of the older one. That member reports the
/// leases that it has granted, and the new primary waits until they expire. So an OSD that was replaced without knowing
/// it never returns stale data.
extension PlacementGroup {
    /// True while reads may be answered.
    func hasValidReadLease() -> Bool {
        let now = host.nowMilliseconds
        if now < readableUntil { return true }
        readableUntil = host.leaseEnd(from: acting.filter { $0 != me })
        return now < readableUntil
    }

    /// Stops using the read leases, because the OSD is leaving.
    public func dropLease() { readableUntil = 0 }

    /// Resumes the reads that waited for a lease, in order, after leases may have been granted or renewed.
    public func leasesRenewed() {
        guard phase == .active, requests.isLeaseAwaited, hasValidReadLease() else { return }
        for object in requests.takeObjectsAwaitingLease() { resumeWaitingRequests(object) }
    }

    /// The OSDs that may have answered reads in a past interval.
    private func readers(in past: PastInterval) -> [OSDID] {
        guard let primary = past.primary else { return [] }
        return host.flags.level.supports(.replicaReads) && !isRuleDisabled(.awaitsLeases) ? past.members : [primary]
    }

    /// The leases that this member has given to readers of older intervals, and that a later primary must wait for.
    func grantedLeases(before requester: OSDID) -> [LeasePromise] {
        let leases = Set(intervals.past.flatMap(readers)).subtracting([requester, me]).sorted()
            .map { LeasePromise(primary: $0, remaining: host.promise(to: $0)) }
        let orphaned = intervals.past.flatMap { past in
            readers(in: past).filter { $0 != me }.map { host.orphanedPromise(to: $0, afterServingUntil: past.last) }
        }
        return (leases + [LeasePromise(primary: .none, remaining: orphaned.max() ?? 0)]).filter { $0.remaining > 0 }
    }

    func recordLeases(_ leases: [LeasePromise]) {
        let now = host.nowMilliseconds
        for lease in leases where lease.primary != me {
            peering.recordLease(of: lease.primary, until: now + UInt64(lease.remaining))
        }
    }

    /// When the last lease of a member of an older interval expires. Members that have replied in this interval, or
    /// whose process has ended, do not count.
    var olderLeaseEnd: UInt64 {
        peering.leases.filter { osd, _ in
            guard peering.infos[osd] == nil else { return false }
            let until = intervals.past.last { readers(in: $0).contains(osd) }?.last ?? .none
            return !host.isKnownDead(osd, afterServingUntil: until)
        }.values.max() ?? 0
    }

    /// Call this several times a second: service begins when older leases have ended.
    public func leaseTick() {
        guard phase == .leasing, host.nowMilliseconds >= olderLeaseEnd else { return }
        beginService()
    }

    /// Starts serving when older leases have expired. Call this after the members have stored the activation.
    func beginServiceWhenAllowed() {
        guard host.nowMilliseconds >= olderLeaseEnd else {
            host.occurred(.waitedForLease)
            enter(.leasing)
            return
        }
        beginService()
    }

    private func beginService() {
        enter(.active)
        // Record the start only after older leases have expired. Until then, any new peering must still hear from a
        // member of the older intervals.
        recordLastEpochStarted()
        for osd in others { send(.started(interval), to: osd) }
        if !recovery.isWorking { erasure?.copiesRecovered() }
        if !recovery.isWorking, isClean { becomeClean() }
        serveWaitingRequests()
    }
}
