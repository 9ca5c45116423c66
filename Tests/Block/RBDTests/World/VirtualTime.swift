/// Virtual time, and an executor for tasks that wait in it. One thing happens after the other, in an order that depends on nothing
/// but who asked when: so commands that are written for the real cluster run step by step under a seed.
final class VirtualTime: TaskExecutor, @unchecked Sendable {
    /// The latest first.
    private var events: [(at: Int, body: () -> Void)] = []
    private var jobs: [UnownedJob] = []
    /// Milliseconds since the beginning.
    private(set) var now = 0
    /// Changes with every event: when it was.
    private(set) var digest: UInt64 = 0

    func after(_ milliseconds: Int, _ body: @escaping () -> Void) {
        let at = now + milliseconds
        var (low, high) = (0, events.count)
        while low < high {
            let middle = (low + high) / 2
            if events[middle].at > at { low = middle + 1 } else { high = middle }
        }
        events.insert((at, body), at: low)
    }

    /// Begins a task whose parts run here.
    func begin(_ body: @escaping @Sendable () async -> Void) { Task(executorPreference: self, operation: body) }

    func pause(_ milliseconds: Int) async {
        await withCheckedContinuation { continuation in after(milliseconds) { continuation.resume() } }
    }

    func enqueue(_ job: consuming ExecutorJob) { jobs.append(UnownedJob(job)) }

    /// Lets things happen until it is so. False when nothing can happen any more, or it takes longer than that.
    func run(atMost milliseconds: Int, until isSo: () -> Bool) -> Bool {
        let end = now + milliseconds
        while true {
            while !jobs.isEmpty {
                let next = jobs
                jobs = []
                for job in next { job.runSynchronously(on: asUnownedTaskExecutor()) }
            }
            if isSo() { return true }
            guard let event = events.last, event.at <= end else { return false }
            events.removeLast()
            now = event.at
            digest = (digest ^ UInt64(now)) &* 0x0000_0100_0000_01b3
            event.body()
        }
    }
}
