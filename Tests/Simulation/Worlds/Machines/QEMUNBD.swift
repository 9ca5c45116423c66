import ClusterMap
import SimulatedLinux
import Simulation

/// QEMU 7.2 with a long `reconnect-delay`. It has no timeout, and at most 16 requests in flight. When its connection ends,
/// it opens the same name again, after ever longer pauses, and repeats its requests.
final class QEMUNBD: DiskDriver {
    private static let mostInFlight = 16
    private static let longestPause: UInt64 = 16_000_000

    private let makeConnection: () -> NBDConnection
    private let events: EventQueue
    /// Called when a handshake begins. The result tells at its end whether the name still stands for the same disk.
    private let watchName: () -> () -> Bool
    private var connection: NBDConnection?
    private var waiting: [Request] = []
    private var inFlight = 0
    private var pause: UInt64 = 0
    private(set) var geometry: (blocks: Int, isReadOnly: Bool)?
    private(set) var failure: String?

    init(
        _ export: String, at gateway: Endpoint, from stack: NetworkStack, _ events: EventQueue,
        watchName: @escaping () -> () -> Bool
    ) {
        makeConnection = { NBDConnection(to: gateway, from: stack, export: export, isStructured: true) }
        (self.events, self.watchName) = (events, watchName)
        connect()
    }

    var isConnected: Bool { connection?.isOpen == true }

    var flows: [UInt16] { connection?.flow.map { [$0] } ?? [] }

    private func connect() {
        guard failure == nil else { return }
        let (new, isSameDisk) = (makeConnection(), watchName())
        connection = new
        new.onOpen = { [unowned self] in
            guard isSameDisk() else { return fail("its name may stand for another disk") }
            (geometry, pause) = (geometry ?? connection?.geometry, 0)
            sendWaiting()
        }
        new.onEnd = { [unowned self] reason in
            guard geometry != nil else { return fail(reason) }
            guard pause == 0 || isSameDisk() else { return fail(reason) }
            guard connection?.requests.contains(where: \.wasOverlapped) == false else {
                return fail("repeating its requests would change their order")
            }
            (waiting, inFlight) = ((connection?.requests ?? []) + waiting, 0)
            events.after(pause) { self.connect() }
            pause = min(max(1_000_000, 2 * pause), Self.longestPause)
        }
    }

    func submit(_ request: Request) {
        guard failure == nil else { return request.completion(.lost) }
        request.completion = { [unowned self, completion = request.completion] result in
            inFlight -= 1
            completion(result)
            sendWaiting()
        }
        waiting.append(request)
        sendWaiting()
    }

    private func sendWaiting() {
        while isConnected, inFlight < Self.mostInFlight, !waiting.isEmpty {
            inFlight += 1
            connection?.send(waiting.removeFirst())
        }
    }

    private func fail(_ reason: String) {
        close()
        failure = reason
        for request in (connection?.requests ?? []) + waiting { request.completion(.lost) }
    }

    func close() {
        connection?.close(isOrderly: inFlight == 0)
        failure = failure ?? "it was disconnected"
    }
}
