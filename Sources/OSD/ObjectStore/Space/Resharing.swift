import DequeModule
import Storage

/// Versions whose units may be copies of an older version's; see `ObjectStore+Resharing`. The queue is not stored,
/// because the next deep scrub fills it again.
struct Resharing {
    struct Job {
        let version: ObjectID
        let older: ObjectID
        /// The indices of the units that are still to be compared.
        var units: RangeSet<Int>
    }

    private var jobs = Deque<Job>()
    /// True while the first job waits for a load.
    var isLoading = false

    var job: Job? { jobs.first }
    var isIdle: Bool { jobs.isEmpty }

    mutating func add(_ job: Job) {
        if !job.units.isEmpty, jobs.count < StoreLimits.maxResharingJobs { jobs.append(job) }
    }

    /// The first job has compared its units before this one; nil if it has compared all.
    mutating func advance(to index: Int?) {
        if let index { jobs[0].units.remove(contentsOf: 0..<index) } else { jobs.removeFirst() }
    }
}
