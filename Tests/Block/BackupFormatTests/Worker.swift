import BackupFormat
import Glibc
import Testing

/// A task that does only as many steps as the test allows. The test waits meanwhile, so runs are deterministic.
final class Worker {
    /// What happens to a step.
    enum StepOutcome: CaseIterable {
        case normal
        /// It fails without an effect.
        case refused
        /// It has its effect, but fails.
        case replyLost
        /// It fails, and has its effect when the test calls `deliver`.
        case delayed
        /// Neither this step nor any later one happens.
        case killed
    }

    private enum Event: Sendable {
        case waits(CheckedContinuation<StepOutcome, Never>)
        case ended((any Error)?)
    }

    private final class Gate: StepScheduler {
        let events: AsyncStream<Event>.Continuation
        let delayed = Shared<[@Sendable () -> Void]>([])

        init(_ events: AsyncStream<Event>.Continuation) { self.events = events }

        func step<Output: Sendable>(_ effect: @escaping @Sendable () -> Output) async throws -> Output {
            switch await withCheckedContinuation({ events.yield(.waits($0)) }) {
            case .normal: return effect()
            case .replyLost: _ = effect()
            case .delayed: delayed.change { $0.append { _ = effect() } }
            case .refused, .killed: break
            }
            throw BackupError(errno: EHOSTUNREACH, "no answer")
        }
    }

    private let gate: Gate
    private var events: AsyncStream<Event>.Iterator
    private var waiting: CheckedContinuation<StepOutcome, Never>?
    /// The error that ended the worker.
    private(set) var failure: (any Error)?

    var isRunning: Bool { waiting != nil }

    /// Runs `body` up to its first step.
    init(_ body: @escaping @Sendable (any StepScheduler) async throws -> Void) async {
        let (stream, input) = AsyncStream<Event>.makeStream()
        (gate, events) = (Gate(input), stream.makeAsyncIterator())
        Task { [gate] in
            do {
                try await body(gate)
                input.yield(.ended(nil))
            } catch { input.yield(.ended(error)) }
        }
        await awaitEvent()
    }

    private func awaitEvent() async {
        waiting = nil
        switch await events.next() {
        case .waits(let continuation): waiting = continuation
        case .ended(let error): failure = error
        case nil: Issue.record("a worker has vanished")
        }
    }

    func step(_ outcome: StepOutcome = .normal) async {
        repeat {
            guard let waiting else { return }
            waiting.resume(returning: outcome)
            await awaitEvent()
        } while outcome == .killed
    }

    func finish() async { while isRunning { await step() } }

    /// Lets the requests that were delayed arrive.
    func deliver() {
        for effect in gate.delayed.value { effect() }
        gate.delayed.change { $0 = [] }
    }
}
