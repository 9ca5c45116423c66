import Authentication
import ClusterMap
import CommandSupport
import Glibc
import ImageCommands
import NBD
import NBDGateway
import NVMe
import Protocol
import RADOS
import RBD
import Reports
import Synchronization
import Tasks
import Wire

/// The attachments of NVMe hosts as subsystems. Nothing is cached, and only the headers of a host's own images are read.
///
/// Linux removes a disk after a final refusal. So a host is refused only if its attachment is certainly gone, or bound to another id. After
/// any other failure it is told to try again.
final class AttachedSubsystems: SubsystemDirectory {
    private let cluster: Cluster
    private let images: ImageDirectory
    private let listeners = Mutex<[(listener: NVMeListener, announced: NVMeGateway)]>([])
    private let open = Mutex<[ObjectIdentifier: (path: ImagePath, uuid: String, host: String)]>([:])
    private let queries = Atomic(0)
    private let lookups = Atomic(0)
    private let usage: DiskUsageCounter

    /// Any peer can trigger these queries. They must not crowd out the gateway's other commands, which fence writers.
    private static let maxQueries = 128
    /// A lookup in an inactive PG continues after its discovery request has timed out.
    private static let maxLookups = 1024
    private static let timeout: Duration = .seconds(5)

    init(_ cluster: Cluster, _ images: ImageDirectory) {
        (self.cluster, self.images, usage) = (cluster, images, DiskUsageCounter(cluster))
    }

    /// Adds an address of this gateway.
    func add(_ listener: NVMeListener, announced: NVMeGateway) {
        listeners.withLock { $0.append((listener, announced)) }
    }

    /// The paths that hosts have connected.
    func paths() async -> [DaemonReport.Path] {
        var paths: [DaemonReport.Path] = []
        for (path, uuid, host) in open.withLock({ Array($0.values) }) {
            guard let state = try? await path.loop?.submit({ path.state }).get() else { continue }
            paths.append(.init(uuid: uuid, host: host, image: path.spec.description, state: state.name))
        }
        return paths.sorted { ($0.host, $0.uuid, $0.state) < ($1.host, $1.uuid, $1.state) }
    }

    /// True if a host should use this gateway for a disk while it has the choice.
    private func isPreferred(for disk: NVMeDisk, of host: NVMeHost, at peer: String) async -> Bool {
        let all: [NVMeGateway] = (try? await ask(NVMeRequest.gateways)) ?? []
        let preferred = all.endpoints(hasKey: host.numKeys > 0).preferred(for: disk, byHostAt: Endpoint(peer)?.host)
        return preferred != nil && listeners.withLock { $0.contains { Endpoint($0.announced.address) == preferred } }
    }

    /// Throws if the monitors deny this gateway the keys of hosts.
    func requireRights() async throws(CommandError) {
        guard (try? await send(NVMeRequest.keys, ["host": "-"]))?.errno == EACCES else { return }
        throw CommandError(
            errno: EPERM,
            "this gateway may not read the keys of NVMe hosts: give its entity mon 'profile rbd, allow command \"\(NVMeRequest.keys)\"'"
        )
    }

    func keys(of host: String) async throws(OpenFailure) -> [Bytes] {
        let keys: [String] = try await ask(NVMeRequest.keys, ["host": host])
        return keys.compactMap(Base64.decode)
    }

    func entries(for host: String, at port: NVMePort, known listed: Set<String>) async throws(OpenFailure)
        -> [DiscoveryEntry]
    {
        let known: NVMeHost = try await ask(NVMeRequest.host, ["host": host])
        guard !known.disks.isEmpty else { return [] }
        let reached = Endpoint("[\(port.address)]:\(port.number)") ?? Endpoint(host: port.address, port: port.number)
        let ports = try await gateways(reachedAt: reached).endpoints(hasKey: known.numKeys > 0)
            .filter { reached.isLoopback || !$0.isLoopback }.map { NVMePort(address: $0.host, number: $0.port) }
        // An image that does not answer is listed, and must not hide the others.
        let deadline = ContinuousClock.now + Self.timeout
        let areGone = await known.disks.concurrentMap {
            listed.contains($0.subsystem) ? false : await self.isGone($0, of: host, deadline: deadline)
        }
        return zip(known.disks, areGone).flatMap { disk, isGone in
            isGone ? [] : ports.map { DiscoveryEntry(subsystem: disk.subsystem, port: $0) }
        }
    }

    /// Also false after a timeout.
    private func isGone(_ disk: NVMeDisk, of host: String, deadline: ContinuousClock.Instant) async -> Bool {
        guard .now < deadline else { return false }
        let answer = try? await withTimeout(deadline - .now, then: .abandon) { [self] () async throws -> Bool in
            defer { lookups.subtract(1, ordering: .relaxed) }
            guard lookups.add(1, ordering: .relaxed).newValue <= Self.maxLookups else { return false }
            return try await AttachedDisk.find(disk, of: host, in: cluster) == nil
        }
        return answer == true
    }

    /// All gateways. For this gateway's wildcard listener, it lists the address that the host connected to.
    private func gateways(reachedAt reached: Endpoint) async throws(OpenFailure) -> [NVMeGateway] {
        let all: [NVMeGateway] = try await ask(NVMeRequest.gateways), own = listeners.withLock { $0 }
        return all.filter { gateway in !own.contains { $0.announced.address == gateway.address } }
            + own.map { listener, announced in
                guard listener.address.isEverywhere, listener.address.port == reached.port,
                    listener.publicAddress == nil
                else { return announced }
                return NVMeGateway(address: "\(reached)", requiresTls: listener.requiresTLS)
            }
    }

    func open(_ subsystem: String, for host: String, id: UniqueID, peer: String) async throws(OpenFailure)
        -> NVMe.Admission
    {
        let known: NVMeHost = try await ask(NVMeRequest.host, ["host": host])
        do {
            if let record = known.disks.first(where: { $0.subsystem == subsystem }), let uuid = UniqueID(record.uuid),
                let disk = try await AttachedDisk.find(record, of: host, in: cluster)
            {
                if let bound = disk.attachment.options.hostID, bound != id {
                    throw OpenFailure(
                        .refused,
                        "'\(disk.spec)' is bound to the host id \(bound), and this machine with the NQN \(host) has \(id): "
                            + "give it an NQN of its own")
                }
                let path = try await images.openPath(
                    to: disk.spec, id: disk.info.id, attachment: disk.attachment.number, hostID: id, for: peer,
                    isPreferred: await isPreferred(for: record, of: known, at: peer))
                open.withLock { $0[ObjectIdentifier(path)] = (path, record.uuid, host) }
                let bytes = [uuid.high, uuid.low].flatMap { withUnsafeBytes(of: $0.bigEndian, Array.init) }
                return NVMe.Admission(
                    export: path, controllerID: path.controllerID, uuid: Bytes(bytes),
                    serial: String(record.uuid.filter(\.isHexDigit).prefix(20)),
                    usedBytes: { [self] in await usage.usedBytes(of: record, of: host) },
                    close: { [self] in
                        open.withLock { $0[ObjectIdentifier(path)] = nil }
                        await path.close()
                    })
            }
        } catch let failure as OpenFailure {
            throw failure
        } catch {
            throw OpenFailure(.unavailable, "\(error)")
        }
        throw OpenFailure(
            .refused, "\(host) has no attachment of \(subsystem): admit it with 'nacre rbd attachment add --nvme'")
    }

    private func ask<Reply: Report>(_ command: String, _ arguments: [String: String] = [:]) async throws(OpenFailure)
        -> Reply
    {
        defer { queries.subtract(1, ordering: .relaxed) }
        guard queries.add(1, ordering: .relaxed).newValue <= Self.maxQueries else {
            throw OpenFailure(.unavailable, "\(Self.maxQueries) other hosts wait for the monitors")
        }
        do {
            let reply = try await send(command, arguments)
            guard reply.errno == 0 else { throw CommandError(errno: reply.errno, reply.message) }
            return try Reply(json: reply.output)
        } catch {
            throw OpenFailure(.unavailable, "\(error)")
        }
    }

    private func send(_ command: String, _ arguments: [String: String]) async throws -> CommandReply {
        try await cluster.command(
            command.split(separator: " ").map(String.init), arguments: arguments, timeout: Self.timeout)
    }
}
