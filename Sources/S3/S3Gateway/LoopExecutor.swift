import NIOCore
import Sockets

/// Runs tasks on an event loop, so that they reach the connections and the cluster client without switching threads.
public final class LoopExecutor: TaskExecutor {
    private let loop: any EventLoop

    public init(_ loop: any EventLoop) { self.loop = loop }

    public func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        loop.execute { [self] in job.runSynchronously(on: asUnownedTaskExecutor()) }
        DirectTask.eventLoopHasTask()
    }
}
