import Dispatch
import KeyValueStore
import Testing

@Suite struct WorkerThreadsTests {
    @Test func blockedJobsDoNotDelayLaterOnes() {
        let (begun, released) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))
        let workers = WorkerThreads<Int, Int>(limit: 3, eventDescriptor: nil) { job in
            begun.signal()
            released.wait()
            return job
        }
        defer { workers.end() }
        for job in 0..<3 {
            workers.queue(job)
            workers.submit()
            #expect(begun.wait(timeout: .now() + 30) == .success, "job \(job) has not begun")
        }
        for _ in 0..<3 { released.signal() }
        var outcomes: [Int] = []
        while outcomes.count < 3 {
            workers.wait()
            workers.reap { outcomes.append($0) }
        }
        #expect(outcomes.sorted() == [0, 1, 2])
    }
}
