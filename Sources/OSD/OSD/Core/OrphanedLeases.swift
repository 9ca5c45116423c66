import ClusterMap
import Wire

/// The leases of processes that were replaced without proof of their end, as when a host was cloned.
///
/// A PG does not wait for the lease of an OSD that has answered it. But such an answer says nothing about another process
/// of that OSD, which may still serve reads. Times are milliseconds.
struct OrphanedLeases {
    /// When the leases of each OSD's last process end. They are not renewed once it is down.
    private var endAtMarkDown: [OSDID: UInt64] = [:]
    /// The epoch of the last replacement without proof, and when the leases of the replaced processes end.
    private var replaced: [OSDID: (epoch: Epoch, end: UInt64)] = [:]

    /// Applies a change in an OSD's record. `leaseEnd` is when the leases that this OSD has granted to it end.
    mutating func recordChange(of osd: OSDID, from old: OSDRecord, to new: OSDRecord, leaseEnd: UInt64) {
        if old.isUp, !new.isUp { endAtMarkDown[osd] = leaseEnd }
        guard new.isUp, !old.isUp, old.downAt != .none, new.incarnation != old.incarnation, !new.isRestarted else {
            return
        }
        replaced[osd] = (new.upFrom, max(replaced[osd]?.end ?? 0, endAtMarkDown[osd] ?? 0))
    }

    /// Nil unless a process that served up to this epoch may have been replaced while it ran.
    func end(of osd: OSDID, afterServingUntil epoch: Epoch) -> UInt64? {
        replaced[osd].flatMap { epoch < $0.epoch ? $0.end : nil }
    }
}
