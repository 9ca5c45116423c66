import Tasks

extension Poller {
    /// Like `next`, but a cancellation interrupts the command.
    @discardableResult package func wait() async throws(CommandError) -> Bool {
        if await next() { return true }
        if Task.isCancelled { throw .interrupted }
        return false
    }

    /// Repeats `attempt` while it fails with one of `errnos`, and throws its last error after the deadline.
    /// `log` receives each error that is retried.
    package func retry<Value>(
        on errnos: Int32..., log: (CommandError) -> Void = { _ in }, _ attempt: () async throws -> Value
    ) async throws(CommandError) -> Value {
        while true {
            do { return try await attempt() } catch {
                let failure = CommandError(error)
                guard errnos.contains(failure.errno), !isExpired else { throw failure }
                log(failure)
                try await wait()
            }
        }
    }
}
