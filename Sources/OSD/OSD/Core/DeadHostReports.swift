import ClusterMap
import Protocol
import Wire

/// Decides which peers an OSD reports because their hosts are silent, and when it withdraws these reports.
struct DeadHostReports {
    /// The reported incarnations.
    private var reported: [OSDID: UInt64] = [:]
    /// The incarnations whose hosts were silent at the last tick.
    private var lastSilent: [OSDID: UInt64] = [:]
    /// When a silent host answers again, the network may be returning port by port. The others get until this time.
    private var suspendedUntil: UInt64 = 0

    private var ticks = 0

    /// Call this with every tick. Returns the messages for the monitor. A peer whose own requests still arrive gets more
    /// time, so packet loss on one connection is not enough.
    mutating func tick(
        of reporter: OSDID, peers: [OSDID: HeartbeatTable.Peer], map: OSDMap, times: FailureTimeouts, now: UInt64,
        isHostSilent: (OSDID) -> Bool, transport: (OSDID) -> TransportState?
    ) -> [MonitorMessage] {
        let unheard = peers.filter { now - max($1.lastHeard, $1.lastRequest) >= times.deadHost }
        let silent = peers.filter {
            (unheard[$0] != nil || now - $1.lastHeard >= times.deadHost * 7 / 4) && isHostSilent($0)
        }.mapValues(\.incarnation)
        if silent.isEmpty, lastSilent.isEmpty { return [] }
        let before = reported.filter { peers[$0.key]?.incarnation == $0.value }
        if lastSilent.contains(where: { silent[$0] == nil && peers[$0]?.incarnation == $1 }) {
            suspendedUntil = now + 2 * times.deadHost
        }
        lastSilent = silent
        // If an OSD loses all of several hosts at once, the fault is with its own link or with the switch.
        let remote = peers.keys.filter { map.osds[$0]?.machine != map.osds[reporter]?.machine }
        let areAllLost = remote.allSatisfy { osd in
            unheard[osd] != nil && (transport(osd) ?? .connecting).millisecondsWithoutAcknowledgement != nil
        }
        if areAllLost, Set(remote.map { map.osds[$0]?.machine }).count > 1 {
            suspendedUntil = now + 2 * times.deadHost
        }
        reported = now < suspendedUntil ? [:] : silent
        ticks += 1
        // During a lasting fault, reports are repeated only so that they do not expire.
        let due = reported.filter { peers[$0.key]?.isReported == false || ticks.isMultiple(of: 3) }
        let withdrawn = before.filter { reported[$0.key] == nil }
        return withdrawn.merging(due) { $1 }.sorted { $0.key < $1.key }.map { osd, incarnation in
            var failure = OSDFailure(
                reporter: reporter, target: osd, incarnation: incarnation,
                evidence: .silent(milliseconds: UInt32(clamping: times.deadHost)))
            failure.isHostSilent = true
            return reported[osd] == nil ? .failureWithdrawn(failure) : .failure(failure)
        }
    }
}
