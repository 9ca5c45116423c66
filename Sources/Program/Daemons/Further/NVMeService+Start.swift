import ClusterMap
import CommandSupport
import Glibc
import NBD
import NBDGateway
import NIOCore
import NVMe
import RADOS
import Reports
import Tasks

extension NVMeService {
    /// A connection whose key was deleted ends after this time.
    private static let keyCheckInterval: Duration = .seconds(5)
    /// Hosts repeat their requests anyway, and NBD clients wait meanwhile if they are being handed over.
    private static let stopTimeout: Duration = .seconds(3)

    /// Serves the images of a cluster.
    static func start(
        _ listeners: [NVMeListener], _ images: ImageDirectory, of cluster: Cluster, monitors: [Endpoint],
        beside nbd: NBDServer<ImageDirectory>, _ options: ServerOptions
    ) async throws(CommandError) -> NVMeService {
        guard !listeners.isEmpty else { return NVMeService() }
        let directory = AttachedSubsystems(cluster, images)
        try await directory.requireRights()
        let server = NVMeServer(
            directory: directory, sharing: nbd.resources, on: cluster.loop, onEvent: options.onEvent)
        let own = monitors.compactMap(LocalAddress.sourceAddress) + HostAddresses.all()
        var service = try await start(server, listeners, own: own, didListen: directory.add)
        service.paths = { await directory.paths() }
        return service
    }

    /// Serves one disk to every host.
    static func start(
        _ listeners: [NVMeListener], _ disk: MemoryDisk, on loop: any EventLoop,
        beside nbd: NBDServer<SoleExport<MemoryDisk>>, _ options: ServerOptions
    ) async throws(CommandError) -> NVMeService {
        guard !listeners.isEmpty else { return NVMeService() }
        guard !listeners.contains(where: { $0.requiresTLS || $0.publicAddress != nil }) else {
            throw CommandError(
                errno: EINVAL,
                "--memory has no keys and no public address for NVMe: listen on 127.0.0.1, or add --allow-remote")
        }
        let server = NVMeServer(
            directory: SoleSubsystem(disk: disk), sharing: nbd.resources, on: loop, onEvent: options.onEvent)
        return try await start(server, listeners, own: []) { _, _ in }
    }

    private static func start(
        _ server: NVMeServer, _ listeners: [NVMeListener], own: [String],
        didListen: (NVMeListener, NVMeGateway) -> Void
    ) async throws(CommandError) -> NVMeService {
        var service = NVMeService()
        for var listener in listeners {
            do throws(ListenFailure) {
                let bound = try await server.listen(on: listener.listenAddress, requiresTLS: listener.requiresTLS)
                if case .tcp(_, let port) = bound { listener.address.port = port }
            } catch {
                await server.stop(within: .zero)
                throw CommandError(errno: EADDRINUSE, error.description)
            }
            let announced = listener.announced(among: own)
            didListen(listener, announced)
            service.announced.append(announced.uri)
            service.bound.append(NVMeGateway(address: "\(listener.address)", requiresTls: listener.requiresTLS).uri)
        }
        for listener in listeners {
            guard let address = listener.discoveryAddress,
                !listeners.contains(where: { $0.listenAddress == address })
            else { continue }
            do throws(ListenFailure) {
                try await server.listen(
                    on: address, requiresTLS: listener.requiresTLS, listedPort: listener.address.port)
            } catch {
                // Disks do not need this port, so another program may keep it.
                Notice.printMessage(
                    "NVMe discovery needs `-s \(listener.address.port)` at this gateway: \(error.description)")
            }
        }
        let checks = Task { while await Poller(every: keyCheckInterval).next() { await server.recheckKeys() } }
        service.stop = {
            checks.cancel()
            await server.stop(within: stopTimeout)
        }
        return service
    }
}
