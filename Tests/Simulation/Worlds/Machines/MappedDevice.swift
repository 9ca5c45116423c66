import ClusterMap
import SimulatedLinux
import Simulation

/// Linux with `rbd device map -o io-timeout=N`, and `device keep`. It has one connection. When that ends or a request times
/// out, it opens the same identity at the first gateway that answers, and repeats its requests in any order.
final class MappedDevice: DiskDriver {
    private static let (handshakeTimeout, retryPause, resendInterval): (UInt64, UInt64, Int) = (
        5_000_000, 1_000_000, 10_000_000
    )

    private let number: Int
    private let options: String
    private let gateways: [Endpoint]
    private let timeout: UInt64
    private let stack: NetworkStack
    private unowned let site: Site
    /// Its name until it knows its identity.
    private var export: String
    /// See `DeviceClaim.imageID`.
    private var imageID: String?
    private var connection: NBDConnection?
    private var waiting: [Request] = []
    private(set) var geometry: (blocks: Int, isReadOnly: Bool)?
    private(set) var failure: String?

    /// `options` follow those that every device has.
    init(
        _ export: String, number: Int, options: [String], at gateways: [Endpoint], timeoutSeconds: Int,
        from stack: NetworkStack, _ site: Site
    ) {
        (self.export, self.number, self.options) = (export, number, options.map { "," + $0 }.joined())
        (self.gateways, timeout, self.stack, self.site) = (gateways, UInt64(timeoutSeconds) * 1_000_000, stack, site)
        connect(to: 0)
    }

    var isConnected: Bool { connection?.isOpen == true }
    var flows: [UInt16] { connection?.flow.map { [$0] } ?? [] }

    private func connect(to index: Int) {
        guard failure == nil else { return }
        guard index < gateways.count else { return site.events.after(Self.retryPause) { self.connect(to: 0) } }
        let pin = imageID.map { ",id=\($0)" } ?? ""
        let name = "\(export)@@device=\(String(number, radix: 16)).\(site.now)\(options)\(pin)"
        let new = NBDConnection(to: gateways[index], from: stack, export: name, isStructured: false)
        connection = new
        new.onOpen = { [unowned self, unowned new] in
            (geometry, export) = (geometry ?? new.geometry, "@" + new.identity)
            imageID = imageID ?? new.imageID
            new.onEnd = { [unowned self] _ in reconnect() }
            for request in waiting { resend(request) }
        }
        new.onEnd = { [unowned self] reason in
            if geometry == nil, index == gateways.count - 1 { failure = reason }
            connect(to: index + 1)
        }
        site.events.after(Self.handshakeTimeout) { [self] in
            guard connection === new, new.isOpening else { return }
            new.close()
            connect(to: index + 1)
        }
    }

    private func reconnect() {
        let abandoned = connection?.requests ?? []
        for request in abandoned { request.wasRepeated = true }
        waiting += abandoned
        connection?.close()
        connect(to: 0)
    }

    private func resend(_ request: Request) {
        site.events.after(UInt64(site.dice.number(in: 0...site.dice.pick(1000, Self.resendInterval)))) { [self] in
            guard isConnected, let index = waiting.firstIndex(where: { $0 === request }) else { return }
            submit(waiting.remove(at: index))
        }
    }

    func submit(_ request: Request) {
        guard let connection, connection.isOpen else { return waiting.append(request) }
        connection.send(request)
        guard timeout > 0 else { return }
        site.events.after(timeout) { [self] in if connection.isOpen, connection.has(request) { reconnect() } }
    }

    func close() {
        connection?.close(isOrderly: connection?.requests.isEmpty == true)
        failure = failure ?? "it was unmapped"
    }
}
