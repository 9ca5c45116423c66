import Authentication
import ClusterMap
import Logging
import Messenger
import MonitorClient
import NIOCore
import ObjectStore
import Wire

/// Rebuilt monitors may lack the key of an OSD. When they refuse it, the OSD registers it again, with the key that
/// registers new OSDs on its host. Other monitors reject that request. Confined to the OSD's event loop.
final class KeyReadmission {
    /// True while a request is under way, so that a refusal is not final yet.
    private(set) var isRunning = false
    private var nextAttempt = NIODeadline.distantPast
    private let identity: StoreIdentity
    private let registrar: Keyring.Entry
    private let machine: String

    private static let pause = TimeAmount.seconds(10)

    /// Nil if the host has no such key.
    init?(_ identity: StoreIdentity, _ configuration: OSDConfiguration) {
        guard let key = configuration.key else { return nil }
        (self.identity, registrar, machine) = (identity, key, configuration.machine)
    }

    /// Sends the request, unless the last one was recent. Calls `accepted` if the monitors have the key now.
    func begin(_ key: Secret, at monitors: [Endpoint], on loop: any EventLoop, accepted: @escaping () -> Void) {
        guard !isRunning, NIODeadline.now() >= nextAttempt else { return }
        isRunning = true
        let arguments = ["uuid": "\(identity.store)", "key": key.text]
        let client = Identity(
            cluster: identity.cluster, entity: .client("osd-registration@\(machine)"),
            incarnation: .random(in: 1 ... .max))
        loop.makeFutureWithTask { [registrar] () async throws -> Bool in
            var logger = Logger(label: "osd")
            logger.logLevel = .critical
            let connection = try await MonitorConnection(
                monitors: monitors, identity: client, key: registrar, on: loop, logger: logger)
            let reply = try? await connection.command(
                words: ["auth", "readmit"], arguments: arguments, timeout: .seconds(10))
            try await connection.shutdown()
            return reply?.errno == 0
        }.assumeIsolated().whenComplete { [self] result in
            (isRunning, nextAttempt) = (false, .now() + Self.pause)
            if case .success(true) = result { accepted() }
        }
    }
}
