@_spi(ExperimentalCustomExecutors) @_spi(ExperimentalScheduling) import _Concurrency

/// The executor of all tasks and actors. A job belongs to the process that has enqueued it.
final class VirtualExecutor: TaskExecutor, SchedulingExecutor {
    private enum Factory: ExecutorFactory {
        static var mainExecutor: any MainExecutor { PlatformExecutorFactory.mainExecutor }
        static let defaultExecutor: any TaskExecutor = VirtualExecutor()
    }

    static func install() { _createExecutors(factory: Factory.self) }

    func enqueue(_ job: consuming ExecutorJob) { schedule(UnownedJob(job), after: 0) }

    func enqueue<C: Clock>(_ job: consuming ExecutorJob, after delay: C.Duration, tolerance: C.Duration?, clock: C) {
        guard let delay = delay as? Duration else { preconditionFailure("a task waits on \(clock)") }
        schedule(UnownedJob(job), after: Kernel.shared.caller.host.microseconds(for: delay))
    }

    private func schedule(_ job: UnownedJob, after microseconds: UInt64) {
        Kernel.shared.schedule(in: Kernel.shared.caller, after: microseconds) { [self] in
            job.runSynchronously(on: asUnownedTaskExecutor())
        }
    }
}
