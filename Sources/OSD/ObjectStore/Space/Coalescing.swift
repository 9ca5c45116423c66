import DequeModule
import Storage
import Wire

/// The versions of objects that were removed, and whose successors may now have layers that belong together. Each has a
/// key until it is done; see `ObjectStore+Coalescing`.
struct Coalescing {
    /// The work for one removed version.
    struct Job {
        let removed: ObjectID
        /// The versions that the object has, oldest first; nil until they are listed.
        var versions: [ObjectID]?
        /// The index of the next unit.
        var cursor = 0
    }

    /// False when no key is left but those of `jobs`.
    private(set) var mayHaveMore = true
    /// The last key that was read; the next ones are looked for after it.
    private(set) var lastKey: Bytes?
    /// Whether keys were added since reading began at the first.
    private var hasNewKeys = false
    private var jobs = Deque<Job>()
    /// True while the first job waits for a load.
    var isLoading = false
    /// The record of the last step that has moved blocks.
    var lastLSN: UInt64 = 0

    var isIdle: Bool { jobs.isEmpty && !mayHaveMore }
    var job: Job? { jobs.first }

    /// A key was added.
    mutating func noteKey() { (mayHaveMore, hasNewKeys) = (true, true) }

    /// The next keys were read; `last` is nil if there are no more after them.
    mutating func add(_ removed: [ObjectID], last: Bytes?) {
        jobs += removed.map { Job(removed: $0) }
        if lastKey == nil { hasNewKeys = false }
        lastKey = last
        mayHaveMore = last != nil || hasNewKeys
    }

    /// An object was created or removed.
    @inline(__always)
    mutating func noteVersion(_ id: ObjectID) {
        guard !jobs.isEmpty, jobs[0].removed.isSameObject(as: id) else { return }
        jobs[0] = Job(removed: jobs[0].removed)
    }

    mutating func setVersions(_ versions: [ObjectID]) { jobs[0].versions = versions }
    mutating func advance(to cursor: Int) { jobs[0].cursor = cursor }
    mutating func endJob() { jobs.removeFirst() }
}
