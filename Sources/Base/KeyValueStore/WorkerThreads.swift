import DequeModule
import Glibc

/// A few threads that do blocking work for an event loop.
///
/// The owner queues jobs, and hands them over with `submit`. They begin in the order of submission, run in parallel and
/// end in any order. An eventfd announces their outcomes.
///
/// The path of a job is inlinable, because unspecialised code would look up type metadata each time.
///
/// Sendable: the mutex protects what the threads share; only the owner uses the rest.
@usableFromInline
package final class WorkerThreads<Job, Outcome>: @unchecked Sendable {
    @usableFromInline let limit: Int
    @usableFromInline let eventDescriptor: Int32?
    @usableFromInline let work: @Sendable (Job) -> Outcome
    @usableFromInline var queued: [Job] = []
    @usableFromInline var running: [pthread_t] = []
    @usableFromInline var reaped: [Outcome] = []

    // Shared state, which the mutex protects.
    @usableFromInline let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
    @usableFromInline let hasWork = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)
    @usableFromInline let hasEnded = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)
    @usableFromInline var waiting = Deque<Job>()
    @usableFromInline var ended: [Outcome] = []
    @usableFromInline var isEnding = false

    /// Starts up to `limit` threads. The caller keeps ownership of the descriptor, and must call `end` before closing
    /// it.
    package init(limit: Int, eventDescriptor: Int32?, work: @escaping @Sendable (Job) -> Outcome) {
        (self.limit, self.eventDescriptor, self.work) = (limit, eventDescriptor, work)
        pthread_mutex_init(mutex, nil)
        pthread_cond_init(hasWork, nil)
        pthread_cond_init(hasEnded, nil)
    }

    deinit {
        precondition(running.isEmpty, "\(running.count) threads run when their work is given up")
        pthread_mutex_destroy(mutex)
        pthread_cond_destroy(hasWork)
        pthread_cond_destroy(hasEnded)
        mutex.deallocate()
        hasWork.deallocate()
        hasEnded.deallocate()
    }

    @inlinable
    func withLock<Result>(_ body: () -> Result) -> Result {
        pthread_mutex_lock(mutex)
        defer { pthread_mutex_unlock(mutex) }
        return body()
    }

    // MARK: - The owner

    @inlinable
    package func queue(_ job: Job) { queued.append(job) }

    /// Hands the queued jobs to the threads. The first job starts all of them.
    @inlinable
    package func submit() {
        guard !queued.isEmpty else { return }
        withLock { waiting.append(contentsOf: queued) }
        queued.removeAll(keepingCapacity: true)
        while running.count < limit, let thread = Routine({ [self] in run() }).start() {
            running.append(thread)
        }
        guard running.isEmpty else { return _ = pthread_cond_signal(hasWork) }
        // No thread could be created, so the owner does the work.
        while let job = withLock({ waiting.popFirst() }) { perform(job) }
    }

    /// Gives `body` the outcomes since the last call.
    @inlinable
    package func reap(_ body: (Outcome) -> Void) {
        withLock { swap(&ended, &reaped) }
        for outcome in reaped { body(outcome) }
        reaped.removeAll(keepingCapacity: true)
    }

    /// Waits until an outcome can be reaped. At least one job must be in progress.
    package func wait() {
        withLock { while ended.isEmpty { pthread_cond_wait(hasEnded, mutex) } }
    }

    /// Drops jobs that have not begun, and waits for the others.
    package func end() {
        withLock {
            isEnding = true
            waiting.removeAll()
        }
        pthread_cond_broadcast(hasWork)
        for thread in running { pthread_join(thread, nil) }
        running = []
    }

    // MARK: - The threads

    @inlinable
    func run() {
        while let job = waitForNextJob() { perform(job) }
    }

    /// Each thread wakes the next one, so that the event loop wakes only the first.
    @inlinable
    func waitForNextJob() -> Job? {
        withLock {
            while waiting.isEmpty && !isEnding { pthread_cond_wait(hasWork, mutex) }
            if waiting.count > 1 { pthread_cond_signal(hasWork) }
            return waiting.popFirst()
        }
    }

    @inlinable
    func perform(_ job: Job) {
        let outcome = work(job)
        let isFirst = withLock {
            ended.append(outcome)
            pthread_cond_signal(hasEnded)
            return ended.count == 1
        }
        guard isFirst, let eventDescriptor else { return }
        var one: UInt64 = 1
        _ = Glibc.write(eventDescriptor, &one, 8)
    }
}

/// The code of a thread. A generic type cannot pass a function to C.
@usableFromInline
final class Routine {
    private static let stackSize = 512 << 10
    private let body: () -> Void

    @usableFromInline
    init(_ body: @escaping () -> Void) { self.body = body }

    /// Nil when the system cannot create another thread.
    @usableFromInline
    func start() -> pthread_t? {
        var attributes = pthread_attr_t()
        pthread_attr_init(&attributes)
        defer { pthread_attr_destroy(&attributes) }
        pthread_attr_setstacksize(&attributes, Self.stackSize)
        var thread = pthread_t()
        let argument = Unmanaged.passRetained(self)
        let result = pthread_create(
            &thread, &attributes,
            { raw in
                if let raw { Unmanaged<Routine>.fromOpaque(raw).takeRetainedValue().body() }
                return nil
            }, argument.toOpaque())
        guard result == 0 else {
            argument.release()
            return nil
        }
        return thread
    }
}
