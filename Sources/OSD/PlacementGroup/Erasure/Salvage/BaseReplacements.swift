import Protocol
import Storage

/// Tracks the object versions that need a new base, because the old base cannot be rebuilt. Their readable blocks are
/// copied out, one version at a time.
struct BaseReplacements {
    enum Step {
        /// The version's blocks are copied to its overlay.
        case move(from: BaseID)
        /// The overlay is encoded, in at most `count` folds.
        case fold(count: Int)
    }

    private var bases: [ObjectID: BaseID] = [:]
    private(set) var current: (version: ObjectID, step: Step)?
    private var isStepRunning = false

    /// The version's bad base, until its blocks have been copied out.
    func base(of version: ObjectID) -> BaseID? { bases[version] }

    mutating func add(_ version: ObjectID, leaving base: BaseID) { bases[version] = base }

    /// The versions that wait, oldest first; none while one is being replaced.
    var candidates: [ObjectID] { current == nil ? bases.keys.sorted() : [] }

    /// Begins the next step for the version in progress. If there is no such version, begins the first step for `next`.
    /// Returns nil while a step is running.
    mutating func beginStep(orElse next: ObjectID?) -> (version: ObjectID, step: Step)? {
        guard !isStepRunning else { return nil }
        if current == nil, let next, let base = bases[next] { current = (next, .move(from: base)) }
        isStepRunning = current != nil
        return current
    }

    /// The step has to be repeated later.
    mutating func postponeStep() { isStepRunning = false }

    /// Ends the current step. The version is done unless `folds` more folds are needed.
    mutating func endStep(folds: Int) {
        guard let version = current?.version else { return }
        (bases[version], isStepRunning) = (nil, false)
        current = folds > 0 ? (version, .fold(count: folds)) : nil
    }
}
