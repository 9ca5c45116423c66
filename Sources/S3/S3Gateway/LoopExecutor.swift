import NIOCore
import Sockets

/// Runs tasks on an event loop: there they change hands with the connections and with the cluster's client without another thread.
public final class LoopExecutor: TaskExecutor {
    private let loop: any EventLoop

    /// An executor for the tasks of one event loop.
    public init(_ loop: any EventLoop) { self.loop = loop }

    public func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        loop.execute { [self] in job.runSynchronously(on: asUnownedTaskExecutor()) }
        DirectTask.eventLoopHasTask()
    }
}
