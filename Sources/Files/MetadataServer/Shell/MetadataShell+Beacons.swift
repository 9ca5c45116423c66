import Authentication
import ClusterMap
import Glibc
import NIOCore
import Protocol
import RADOS
import Reports
import Wire

/// The state that the server has received from the monitors.
struct BeaconState {
    var keys: ServiceKeys?
    var requiresAuth = true
    /// The newest epoch in a reply. Replies may overtake each other.
    var epoch: UInt32 = 0
    /// The newest map.
    var map: OSDMap?
    var inFlight = 0
    var isOpeningPools = false
    var isDue = false
}

extension MetadataShell {
    func requestBeacon() {
        guard !beacons.isDue else { return }
        beacons.isDue = true
        after(.zero) { [self] in
            beacons.isDue = false
            sendBeacon()
        }
    }

    /// Beacons are long polls: the monitors reply when they have an update. One beacon is always in flight.
    @discardableResult
    func sendBeacon() -> EventLoopFuture<Void> {
        guard let identity else { preconditionFailure("a beacon before the server listens") }
        let beacon = core.beacon(of: identity), input = beacon.json()
        beacons.inFlight += 1
        let exchange = cluster.loop.makeFutureWithTask { [cluster] () -> (MetadataBeacon.Reply, OSDMap)? in
            let reply = try await cluster.command(MetadataBeacon.words, input: input, timeout: .seconds(5))
            // A newer beacon has replaced this one.
            if reply.errno == EALREADY { return nil }
            guard reply.errno == 0 else { throw RADOSError(errno: reply.errno, reply.message, isAnswer: true) }
            return (try MetadataBeacon.Reply(json: reply.output), try await cluster.map())
        }
        return exchange.always { [self] result in
            handle {
                beacons.inFlight -= 1
                switch result {
                case .success(let response):
                    core.confirm(beacon)
                    if let (reply, map) = response { apply(reply, map) }
                    if beacons.inFlight == 0, !beacons.isOpeningPools, !isStopped { sendBeacon() }
                case .failure(let error as RADOSError) where [Errno.blocklisted, EACCES, EINVAL].contains(error.errno):
                    fail(error.description)
                // The server keeps serving while the monitors are unreachable.
                case .failure: after(.milliseconds(200)) { [self] in if beacons.inFlight == 0 { sendBeacon() } }
                }
            }
        }.map { _ in }
    }

    private func apply(_ reply: MetadataBeacon.Reply, _ map: OSDMap) {
        adopt(map)
        guard reply.epoch >= beacons.epoch else { return }
        (beacons.epoch, beacons.requiresAuth) = (reply.epoch, reply.requiresAuth)
        let keys = try? ServiceKeys(decoding: Bytes(reply.keys))
        if keys != beacons.keys {
            beacons.keys = keys
            listener.closeExpiredSessions()
        }
        guard let record = reply.fileSystem, let rank = record.rank(of: identity?.instance ?? 0) else {
            if core.state != .standby { fail("its rank has another server, or was removed") }
            return
        }
        core.isFull = reply.isFull
        guard pools != nil else { return openPools(of: record, as: rank) }
        core.serve(record, as: rank)
        for command in reply.commands { core.execute(command) }
        if core.state == .reconnect { core.evictBlocklisted() }
    }

    func adopt(_ map: OSDMap) {
        guard map.epoch > beacons.map?.epoch ?? .none else { return }
        beacons.map = map
        core.evictBlocklisted()
    }

    /// Waits for the OSD map from the rank's assignment, and then opens the pools. This fences the previous server: any
    /// OSD that accepts a request from this server rejects requests from the previous server.
    private func openPools(of record: FileSystemRecord, as rank: Int) {
        guard !beacons.isOpeningPools else { return }
        beacons.isOpeningPools = true
        call { [cluster] () -> (RADOSPool, RADOSPool)? in
            guard try await cluster.map().epoch.rawValue >= record.ranks[rank].since else { return nil }
            return (
                try await cluster.pool(named: FileSystemPool(of: record.name, .metadata).name),
                try await cluster.pool(named: FileSystemPool(of: record.name, .data).name)
            )
        } then: { [self] result in
            beacons.isOpeningPools = false
            guard let (metadata, data) = (try? result.get()) ?? nil else {
                return after(.milliseconds(50)) { [self] in sendBeacon() }
            }
            pools = (metadata.channel(for: self), data.channel(for: self), data)
            core.serve(record, as: rank)
            listener.daemon.number = Int64(rank)
            listener.startAccepting()
            sendBeacon()
        }
    }
}
