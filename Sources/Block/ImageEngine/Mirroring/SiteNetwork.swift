import Logging
import Protocol
import RADOS
import Sites
import Synchronization
import Wire

/// Access to the monitors that control one pool's mirror: at this site, at the other site, and at the witness.
package protocol SiteNetwork: Sendable {
    /// The id of this site's cluster.
    func site() async throws(RBDError) -> UniqueID
    /// Sends a request to the monitors at an address, or to those of this site. Returns its output.
    func send(_ request: MirrorRequest, to address: SiteAddress?) async throws(RBDError) -> Bytes
    /// Ends the connections to other clusters.
    func close() async
}

/// A pool whose clients can reach the monitors of its mirror.
package protocol SitePool {
    /// A new network, which the caller must close.
    func openNetwork() -> any SiteNetwork
}

extension RADOSPool: SitePool {
    package func openNetwork() -> any SiteNetwork { SiteConnections(self) }
}

extension SiteNetwork {
    /// Sends a request, and decodes the mirror link in the reply; nil if the pool has no link.
    package func link(_ request: MirrorRequest = .link, at address: SiteAddress? = nil) async throws(RBDError)
        -> MirrorLink?
    {
        let output = try await send(request, to: address)
        do { return try MirrorLink(decoding: output) } catch { throw unreadableReplyError(error) }
    }

    /// Sends a request, and decodes the fences in the reply.
    package func requestFences(_ request: MirrorRequest, at address: SiteAddress?) async throws(RBDError) -> [SiteTerm]
    {
        let output = try await send(request, to: address)
        do { return try SiteTerm.list(decoding: output) } catch { throw unreadableReplyError(error) }
    }

    private func unreadableReplyError(_ error: WireError) -> RBDError {
        RBDError(errno: Errno.inputOutput, "the monitors' answer about the mirror cannot be read: \(error)")
    }
}

/// Connections to other clusters, each made when it is first needed.
package final class SiteConnections: SiteNetwork {
    private let pool: RADOSPool
    private let name: String
    /// A connection, or the attempt to make it, for each address.
    private let clusters = Mutex<[SiteAddress: Task<Result<Cluster, RBDError>, Never>]>([:])

    /// The client kind under which another site connects to this cluster.
    package static let clientKind = "mirror-peer"

    /// The other clusters see this process as a client of this kind.
    package init(_ pool: RADOSPool, as kind: String = SiteConnections.clientKind) {
        (self.pool, name) = (pool, ClientName.own(kind))
    }

    package func site() async throws(RBDError) -> UniqueID {
        do { return try await pool.clusterID() } catch { throw RBDError(errno: error.errno, error.description) }
    }

    package func send(_ request: MirrorRequest, to address: SiteAddress?) async throws(RBDError) -> Bytes {
        let command = request.command
        let seconds = command.isRead ? MirrorTimes.voteSeconds : Int(ClientLimits.administrativeSeconds)
        let reply: CommandReply
        if let address {
            let cluster = try await cluster(at: address)
            do {
                reply = try await cluster.command(
                    command.words, arguments: address.pool.map { ["poolid": "\($0)"] } ?? [:], input: request.input,
                    timeout: .seconds(seconds))
            } catch { throw RBDError(errno: error.errno, error.description) }
        } else {
            do { reply = try await pool.command(command.words, [:], input: request.input) } catch {
                throw RBDError(errno: error.errno, error.description)
            }
        }
        guard reply.errno == 0 else { throw RBDError(errno: reply.errno, reply.message) }
        return reply.output
    }

    /// The connection to another cluster. Throws ETIMEDOUT if it does not answer.
    package func cluster(at address: SiteAddress) async throws(RBDError) -> Cluster {
        let attempt = clusters.withLock { [name] clusters in
            let attempt = clusters[address] ?? Task { await Self.connect(to: address, as: name) }
            clusters[address] = attempt
            return attempt
        }
        let result = await attempt.value
        if case .failure = result { clusters.withLock { if $0[address] == attempt { $0[address] = nil } } }
        return try result.get()
    }

    private static func connect(to address: SiteAddress, as name: String) async -> Result<Cluster, RBDError> {
        let place = address.monitors.map(\.description).joined(separator: ", ")
        var logger = Logger(label: "nacre.mirror")
        logger.logLevel = .critical
        do {
            let cluster = try await Cluster.connect(
                monitors: address.monitors, name: name, key: address.key, timeout: .seconds(MirrorTimes.voteSeconds),
                logger: logger)
            guard (try? await cluster.map().cluster) == address.cluster else {
                await cluster.shutdown()
                return .failure(RBDError(errno: Errno.notConnected, "another cluster answers at \(place) now"))
            }
            return .success(cluster)
        } catch {
            let reason = error.errno == Errno.timedOut ? "no monitor answers at \(place)" : error.description
            return .failure(RBDError(errno: error.errno, reason))
        }
    }

    package func close() async {
        let attempts = clusters.withLock { clusters in
            defer { clusters = [:] }
            return Array(clusters.values)
        }
        for attempt in attempts { await (try? attempt.value.get())?.shutdown() }
    }
}
