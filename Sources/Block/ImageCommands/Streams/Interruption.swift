import Dispatch
import Glibc
import Synchronization

/// Lets a command undo what it has started when the user interrupts it.
enum Interruption {
    /// Runs `body`. Ctrl-C or SIGTERM cancels its task, and the process dies of that signal once `body` has returned. A
    /// second signal ends the process immediately. Writing to a broken pipe fails with an error.
    static func cancelingOnSignal(_ body: @escaping @Sendable () async throws -> Void) async throws {
        signal(SIGPIPE, SIG_IGN)
        let task = Task { try await body() }
        let seen = Mutex<Int32?>(nil)
        let numbers = [SIGINT, SIGTERM, SIGHUP]
        let sources = numbers.map { number in
            signal(number, SIG_IGN)
            let source = DispatchSource.makeSignalSource(signal: number, queue: .global())
            source.setEventHandler {
                let isFirst = seen.withLock { seen in
                    defer { seen = number }
                    return seen == nil
                }
                guard isFirst else { terminateProcess(by: number) }
                task.cancel()
            }
            source.resume()
            return source
        }
        let result = await task.result
        for source in sources { source.cancel() }
        if case .failure = result, let number = seen.withLock({ $0 }) { terminateProcess(by: number) }
        for number in numbers { signal(number, SIG_DFL) }
        try result.get()
    }

    private static func terminateProcess(by number: Int32) -> Never {
        signal(number, SIG_DFL)
        // Dispatch blocks the signal in its workers, and in each thread that has received it. That may be all threads.
        var signals = sigset_t()
        sigemptyset(&signals)
        sigaddset(&signals, number)
        pthread_sigmask(SIG_UNBLOCK, &signals, nil)
        raise(number)
        // The first process of a container does not die of its own signals.
        _exit(128 + number)
    }
}
