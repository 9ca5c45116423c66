import Glibc
import Synchronization

/// Runs a blocking function on a dedicated thread, so that a hung share does not occupy a shared thread. If the task is
/// cancelled, the call returns at once and the thread keeps running.
final class BlockingCall<Output: Sendable>: Sendable {
    private enum State {
        case new
        case awaited(CheckedContinuation<Output, any Error>)
        case ended
    }

    private let state = Mutex(State.new)

    /// `body` can call `isCancelled` to check whether the caller has stopped waiting.
    static func run(_ body: @escaping @Sendable (_ isCancelled: @escaping @Sendable () -> Bool) throws -> Output)
        async throws -> Output
    {
        let call = BlockingCall()
        return try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { waiter in
                guard call.begin(waiter) else { return waiter.resume(throwing: CancellationError()) }
                let failure = Thread.start { call.end(Result { try body { call.isEnded } }) }
                guard failure != 0 else { return }
                let reason = String(cString: strerror(failure))
                call.end(.failure(BackupError(errno: failure, "no thread can be started: \(reason)")))
            }
        } onCancel: {
            call.end(.failure(CancellationError()))
        }
    }

    private var isEnded: Bool { state.withLock { if case .ended = $0 { true } else { false } } }

    private func begin(_ waiter: CheckedContinuation<Output, any Error>) -> Bool {
        state.withLock { state in
            guard case .new = state else { return false }
            state = .awaited(waiter)
            return true
        }
    }

    private func end(_ result: Result<Output, any Error>) {
        let waiter = state.withLock { state -> CheckedContinuation<Output, any Error>? in
            defer { state = .ended }
            if case .awaited(let waiter) = state { return waiter }
            return nil
        }
        waiter?.resume(with: result)
    }
}

private final class Thread {
    private let body: @Sendable () -> Void

    private init(_ body: @escaping @Sendable () -> Void) { self.body = body }

    /// Returns an errno, or 0.
    static func start(_ body: @escaping @Sendable () -> Void) -> Int32 {
        var thread = pthread_t()
        let retained = Unmanaged.passRetained(Thread(body))
        let failure = pthread_create(
            &thread, nil,
            { pointer in
                // Block SIGPIPE from closed sockets, and leave termination signals to other threads.
                var signals = sigset_t()
                sigemptyset(&signals)
                for number in [SIGPIPE, SIGINT, SIGTERM, SIGHUP] { sigaddset(&signals, number) }
                pthread_sigmask(SIG_BLOCK, &signals, nil)
                if let pointer { Unmanaged<Thread>.fromOpaque(pointer).takeRetainedValue().body() }
                return nil
            }, retained.toOpaque())
        if failure == 0 { pthread_detach(thread) } else { retained.release() }
        return failure
    }
}
