import ClusterMap
import Protocol
import Wire

/// Tests the paths to the OSDs of other hosts, on both networks. A state machine without I/O.
///
/// Heartbeats use an old connection of one network. So each round opens new connections to one more OSD,
/// and exchanges a small and then a large message on each. An address that fails is tried again in every round.
package struct LinkProbes {
    package struct Target: Hashable, Comparable {
        package var osd: OSDID
        package var endpoint: Endpoint
        package var isOnClusterNetwork: Bool

        /// One map has only one address for an OSD and a network.
        package static func < (left: Target, right: Target) -> Bool {
            left.osd == right.osd ? !left.isOnClusterNetwork && right.isOnClusterNetwork : left.osd < right.osd
        }
    }

    /// The duration of a round, and so the timeout of a probe.
    package static let roundMilliseconds: UInt64 = 5000
    /// More than a jumbo frame.
    package static let largeBytes: UInt16 = 20_000
    /// The number of failed probes that counts as a fault. A single failure may only mean that the peer is shutting
    /// down.
    private static let failuresOfFault = 2

    private let own: OSDID
    private var running: [SessionID: (target: Target, hasAnswered: Bool)] = [:]
    private var failures: [Target: (count: Int, passesSmallPackets: Bool)] = [:]
    /// The addresses whose probes have passed in this round.
    private var passed: Set<Target> = []
    private var round = 0

    package init(of osd: OSDID) { own = osd }

    package func owns(_ session: SessionID) -> Bool { running[session] != nil }

    package var faults: [LinkFault] {
        failures.filter { $0.value.count >= Self.failuresOfFault }.sorted { $0.key < $1.key }.map {
            LinkFault(osd: $0.osd, isOnClusterNetwork: $0.isOnClusterNetwork, passesSmallPackets: $1.passesSmallPackets)
        }
    }

    /// Begins a round. Returns the sessions to close, whose probes have failed, and the addresses to probe.
    package mutating func startNextRound(in map: OSDMap) -> (expired: [SessionID], targets: [Target]) {
        let expired = running.keys.sorted()
        for (target, hasAnswered) in expired.compactMap({ running[$0] })
        where failures[target] != nil || failures.count < MonitorLimits.slowPeers {
            failures[target] = ((failures[target]?.count ?? 0) + 1, hasAnswered)
        }
        (running, passed) = ([:], [])
        let peers = map.supports(.networkProbes) ? peers(in: map) : []
        let current = Set(peers.joined())
        failures = failures.filter { current.contains($0.key) }
        guard !peers.isEmpty else { return (expired, []) }
        round += 1
        let next = peers[(round + Int(own.rawValue)) % peers.count]
        return (expired, next + failures.keys.sorted().filter { !next.contains($0) })
    }

    /// The addresses of each OSD of another host that may be running. A fault may be the reason why it is down.
    private func peers(in map: OSDMap) -> [[Target]] {
        guard map.isUp(own), let host = map.osds[own]?.endpoint?.host else { return [] }
        return map.osdsInOrder.compactMap { osd, record in
            guard !record.isKnownDead, record.isUp || record.isIn || record.isAutomaticallyOut,
                let endpoint = record.endpoint, endpoint.host != host
            else { return nil }
            return [Target(osd: osd, endpoint: endpoint, isOnClusterNetwork: false)]
                + (record.clusterEndpoint.map { [Target(osd: osd, endpoint: $0, isOnClusterNetwork: true)] } ?? [])
        }
    }

    /// A small probe was sent on a new session.
    package mutating func started(_ session: SessionID, to target: Target) { running[session] = (target, false) }

    /// A probe was answered. True if the large one is to be sent now; otherwise the session is to be closed.
    package mutating func answered(on session: SessionID) -> Bool {
        guard let probe = running.removeValue(forKey: session) else { return false }
        guard probe.hasAnswered else {
            running[session] = (probe.target, true)
            return true
        }
        failures[probe.target] = nil
        passed.insert(probe.target)
        return false
    }

    func hasPassed(_ target: Target) -> Bool { passed.contains(target) }

    func isProbing(_ target: Target) -> Bool { running.values.contains { $0.target == target } }

    /// An earlier success says nothing about the fault for which the OSD is marked down.
    mutating func forgetSuccess(of osd: OSDID) { passed = passed.filter { $0.osd != osd } }
}

extension Heartbeat {
    /// A probe that is padded to this size, or its answer.
    static func probe(bytes: UInt16, isReply: Bool) -> Heartbeat {
        var probe = Heartbeat(isReply: isReply, stamp: 0, epoch: .none, lease: 0)
        probe.probeBytes = bytes
        return probe
    }
}
