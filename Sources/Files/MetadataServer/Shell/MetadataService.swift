import CephWire
import Glibc
import Logging
import NIOCore
import RADOS
import Reports
import Wire

/// A running metadata server. A replaced server is blocklisted, so its owner must reconnect to the cluster and start a
/// new one.
package struct MetadataService: Sendable {
    private let shell: NIOLoopBound<MetadataShell>
    private let loop: any EventLoop
    private let ended: AsyncStream<Void>

    /// Listens at the first free port, and reports to the monitors as a standby.
    package static func start(
        name: String, on cluster: Cluster, host: String, ports: ClosedRange<UInt16>, cacheBytes: Int, logger: Logger
    ) async throws -> MetadataService {
        guard let numeric = CephAddress.Host(host) else {
            throw RADOSError(errno: EINVAL, "clients cannot reach a metadata server at '\(host)': give an IP address")
        }
        let (ended, ending) = AsyncStream.makeStream(of: Void.self)
        let (instance, nonce) = (await cluster.instance, UInt32.random(in: 1..<1 << 20) << 8)
        let shell = try await cluster.loop.submit {
            var limits = ServerLimits()
            limits.store.cacheBytes = cacheBytes
            limits.store.changedLeafBytes = min(limits.store.changedLeafBytes, cacheBytes / 8)
            let shell = MetadataShell(on: cluster, nonce: nonce, limits: limits, logger: logger) { ending.finish() }
            return NIOLoopBound(shell, eventLoop: cluster.loop)
        }.get()
        let service = MetadataService(shell: shell, loop: cluster.loop, ended: ended)
        do {
            let port = try await service.listen(host: host, ports: ports)
            let address = CephAddress(.second, numeric, port: port, nonce: nonce).description
            try await cluster.loop.flatSubmit {
                shell.value.begin(as: .init(instance: instance, name: name, address: address))
            }.get()
        } catch {
            await service.stop()
            throw error
        }
        return service
    }

    private func listen(host: String, ports: ClosedRange<UInt16>) async throws -> UInt16 {
        var failure = EADDRINUSE
        for port in ports where failure == EADDRINUSE {
            do {
                return try await loop.flatSubmit { [shell] in shell.value.listen(host: host, port: port) }.get()
            } catch let error as IOError {
                failure = error.errnoCode
            }
        }
        throw RADOSError(
            errno: failure, "cannot listen at \(host):\(ports.lowerBound): \(String(cString: strerror(failure)))")
    }

    /// Serves until the task is cancelled, or the server cannot go on.
    package func run() async {
        for await _ in ended {}
        await stop()
    }

    package func oldestWait() async -> DaemonReport.Wait? {
        try? await loop.submit { [shell] in shell.value.core.oldestWait }.get()
    }

    /// Stops the server and notifies the monitors, so that a standby takes over at once.
    private func stop() async { try? await loop.flatSubmit { [shell] in shell.value.stop() }.get() }
}
