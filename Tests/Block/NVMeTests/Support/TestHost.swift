import NBD
import NVMe
import Testing
import Wire

/// The host's end of a queue.
final class TestQueue {
    let queue: QueuePair
    let bytes: HostBytes
    var isSocketFull = false

    init(_ budget: ByteBudget = ByteBudget(), hasDigests: Bool = false, initializes: Bool = true) {
        (queue, bytes) = (QueuePair(budget: budget), HostBytes(hasDigests: hasDigests))
        if initializes { expect(send(bytes.initialize), [.initialized]) }
    }

    @discardableResult
    func send(_ input: [UInt8]) -> [Answer] {
        input.withUnsafeBytes { queue.receive($0) }
        return answers()
    }

    @discardableResult
    func send(_ capsule: Capsule) -> [Answer] { send(bytes.command(capsule)) }

    func page(_ capsule: Capsule) -> [UInt8] {
        if case .data(let data, _)? = send(capsule).first { data } else { [] }
    }

    func connect(_ capsule: Capsule) -> ConnectRequest {
        send(capsule)
        guard let request = queue.takeConnectRequest() else { preconditionFailure("Connect was refused") }
        return request
    }

    /// Runs a turn.
    func answers() -> [Answer] {
        var answers: [Answer] = []
        repeat {
            while let output = queue.nextOutput()?.joined.array {
                var start = 0
                while start < output.count {
                    let end = start + output.number(start + 4, 4)
                    answers.append(Answer(Array(output[start..<end])))
                    start = end
                }
            }
        } while queue.resume(isSocketFull: isSocketFull)
        return answers
    }
}

/// An enabled controller with its queues, and its shell.
final class TestHost: ControllerEnvironment {
    let budget = ByteBudget()
    let path = HeldPath()
    let admin: TestQueue
    let io: TestQueue
    private(set) var controller: NVMeController!
    private(set) var isDiscovering = false
    /// The known subsystems of each poll.
    private(set) var polls: [Set<String>] = []
    private(set) var countedSlots: [Int] = []
    private var isTurnDue = false

    static let discovery = Capsule.connect(to: "nqn.2014-08.org.nvmexpress.discovery")

    init(_ connect: Capsule = .connect(), hasDigests: Bool = false, isThin: Bool = false) {
        (admin, io) = (TestQueue(budget, hasDigests: hasDigests), TestQueue(budget, hasDigests: hasDigests))
        let request = admin.connect(connect)
        let count: @Sendable () async -> UInt64? = { nil }
        let admission = Admission(
            export: path, controllerID: 7, uuid: Bytes(repeating: 3, count: 16), serial: "s",
            usedBytes: isThin ? count : nil, close: {})
        controller = NVMeController(
            request, on: admin.queue, id: 7, serving: request.isForDiscovery ? nil : admission,
            connection: ConnectionID(1), isEncrypted: true, environment: self)
        controller.start(peer: "peer") { false }
        expect(admin.send(.configure(1)), [.done(0, result: 7), .success])
        if !request.isForDiscovery { expect(add(io, .connect(queue: 1)), [.done(0, result: 7)]) }
    }

    func add(_ queue: TestQueue, _ connect: Capsule) -> [Answer] {
        _ = controller.add(queue.queue, queue.connect(connect))
        return queue.answers()
    }

    func discovered(_ entries: [DiscoveryEntry]?) -> [Answer] {
        isDiscovering = false
        controller.discovered(entries)
        return admin.answers()
    }

    /// Runs the controller's turn if it is due, and returns the calls since the last time.
    func calls() -> [String] {
        if exchange(&isTurnDue, with: false) { controller.resume() }
        return exchange(&path.calls, with: [])
    }

    func requestTurn() { isTurnDue = true }
    func discover() { isDiscovering = true }
    func pollDiscovery(known: Set<String>) { polls.append(known) }
    func countUsage(slot: Int) { countedSlots.append(slot) }
    func closeExport() { path.calls.append("close") }
    func controllerDidEnd(reason: String?) { path.calls.append("end") }
}

/// Compiles much faster than a macro in each place.
func expect<Value: Equatable>(_ actual: Value, _ wanted: Value, at location: SourceLocation = #_sourceLocation) {
    #expect(actual == wanted, sourceLocation: location)
}
