import ClusterMap
import Scenarios
import SimulatedLinux
import Simulation

/// Linux 6.1 with `nbd-client` and no timeout option. It never reconnects.
///
/// With one connection, a request waits for ever. With several, it has 30 s. Then the kernel shuts its socket down, and
/// repeats it on another. The other requests of that socket follow when their own time is over.
final class LinuxNBD: DiskDriver {
    private static let timeout: UInt64 = 30_000_000

    private let connections: [NBDConnection]
    private let events: EventQueue
    private let dice: Dice
    private(set) var geometry: (blocks: Int, isReadOnly: Bool)?
    private(set) var failure: String?

    init(
        _ export: String, at gateway: Endpoint, connections count: Int, from stack: NetworkStack, _ events: EventQueue,
        _ dice: Dice
    ) {
        (self.events, self.dice) = (events, dice)
        connections = (0..<count).map { _ in
            NBDConnection(to: gateway, from: stack, export: export, isStructured: false)
        }
        for connection in connections {
            connection.onOpen = { [unowned self, unowned connection] in
                if connections.allSatisfy(\.isOpen) { geometry = connection.geometry }
            }
            connection.onEnd = { [unowned self] in if geometry == nil || !isConnected { fail($0) } }
        }
    }

    var isConnected: Bool { connections.contains(where: \.isOpen) }

    var flows: [UInt16] { connections.compactMap(\.flow) }

    func submit(_ request: Request) {
        guard failure == nil else { return request.completion(.lost) }
        let connection = dice.pick(from: connections.filter(\.isOpen))
        connection.send(request)
        guard connections.count > 1 else { return }
        events.after(Self.timeout) { [self] in
            guard failure == nil, connection.has(request) else { return }
            connection.close()
            guard isConnected else { return fail("all connections have timed out") }
            connection.forget(request)
            request.wasRepeated = true
            submit(request)
        }
    }

    private func fail(_ reason: String) {
        guard failure == nil else { return }
        failure = reason
        for connection in connections { connection.close() }
        for request in connections.flatMap(\.requests) { request.completion(.lost) }
    }

    func close() {
        let isIdle = connections.allSatisfy(\.requests.isEmpty)
        for connection in connections { connection.close(isOrderly: isIdle) }
        failure = failure ?? "it was disconnected"
    }
}
