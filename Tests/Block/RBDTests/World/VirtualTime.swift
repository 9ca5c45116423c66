/// Virtual time, and an executor for tasks that wait in it. Events run sequentially in a deterministic order, so
/// production commands run reproducibly under a seed.
final class VirtualTime: TaskExecutor, @unchecked Sendable {
    /// The latest first.
    private var events: [(at: Int, body: () -> Void)] = []
    private var jobs: [UnownedJob] = []
    /// Milliseconds since the beginning.
    private(set) var now = 0
    /// A hash of the times of all events.
    private(set) var digest: UInt64 = 0

    private var readings = 0

    func nextReading() -> Int {
        readings += 1
        return readings
    }

    func after(_ milliseconds: Int, _ body: @escaping () -> Void) {
        let at = now + milliseconds
        var (low, high) = (0, events.count)
        while low < high {
            let middle = (low + high) / 2
            if events[middle].at > at { low = middle + 1 } else { high = middle }
        }
        events.insert((at, body), at: low)
    }

    /// Starts a task on this executor.
    @discardableResult
    func begin(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
        Task(executorPreference: self, operation: body)
    }

    func pause(_ milliseconds: Int) async {
        await withCheckedContinuation { continuation in after(milliseconds) { continuation.resume() } }
    }

    func enqueue(_ job: consuming ExecutorJob) { jobs.append(UnownedJob(job)) }

    /// Runs until the condition holds. Returns false if no events are left, or the time limit is reached.
    func run(atMost milliseconds: Int, until condition: () -> Bool) -> Bool {
        let end = now + milliseconds
        while true {
            while !jobs.isEmpty {
                let next = jobs
                jobs = []
                for job in next { job.runSynchronously(on: asUnownedTaskExecutor()) }
            }
            if condition() { return true }
            guard let event = events.last, event.at <= end else { return false }
            events.removeLast()
            now = event.at
            digest = (digest ^ UInt64(now)) &* 0x0000_0100_0000_01b3
            event.body()
        }
    }
}
