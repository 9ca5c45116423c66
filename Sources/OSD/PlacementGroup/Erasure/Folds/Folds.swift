import Protocol
import Storage
import Wire

/// The folds in progress, at most one for each object, and the objects that may need one.
struct Folds {
    struct Fold {
        /// The head or a clone.
        let version: ObjectID
        let plan: EncodingPlan
        /// The blocks that had data when the fold began.
        let encoded: [Int]
        /// When the fold began, if it is background work.
        let pacedSince: UInt64?
        /// The blocks that clients have changed since.
        fileprivate(set) var rewritten = BitSet()
        /// The new base, once it is stored.
        fileprivate(set) var base: BaseID?
        fileprivate(set) var isLoading = false
        fileprivate(set) var isCancelled = false
        /// True if the overlay is so large that writes wait.
        fileprivate(set) var blocksWrites = false
        /// Called when the fold ends. The argument is true if it succeeded.
        fileprivate(set) var completions: [(Bool) -> Void] = []

        init(of version: ObjectID, _ plan: EncodingPlan, encoded: [Int], pacedSince: UInt64?) {
            (self.version, self.plan, self.encoded, self.pacedSince) = (version, plan, encoded, pacedSince)
        }
    }

    private struct Candidate {
        /// When the version was last written, in milliseconds.
        var since: UInt64
        /// Set to `.idle` once an idle fold was rejected, so that it is not tried again.
        var considered: EncodingPolicy.Trigger?
    }

    private var running: [ObjectID: Fold] = [:]
    /// Heads whose overlays are large.
    private(set) var overflowing: Set<ObjectID> = []
    private var candidates: [ObjectID: Candidate] = [:]

    var count: Int { running.count }

    // MARK: In progress

    subscript(head: ObjectID) -> Fold? { running.isEmpty ? nil : running[head] }

    func blocksWrites(to head: ObjectID) -> Bool { !running.isEmpty && running[head]?.blocksWrites == true }

    mutating func begin(_ fold: Fold) {
        assert(running[fold.version.head] == nil)
        running[fold.version.head] = fold
    }

    mutating func recordStoredBase(_ base: BaseID, for head: ObjectID) { running[head]?.base = base }
    mutating func setLoading(_ isLoading: Bool, for head: ObjectID) { running[head]?.isLoading = isLoading }
    mutating func blockWrites(to head: ObjectID) { running[head]?.blocksWrites = true }
    mutating func addCompletion(of head: ObjectID, _ completion: @escaping (Bool) -> Void) {
        running[head]?.completions.append(completion)
    }
    mutating func end(_ head: ObjectID) -> Fold? { running.removeValue(forKey: head) }

    mutating func recordChanges(to head: ObjectID, _ changes: [Range<Int>]) {
        guard running[head]?.version == head else { return }
        for block in changes.joined() { running[head]?.rewritten.insert(block) }
    }

    /// Cancels the version's fold, because its data or its base has changed.
    mutating func cancel(_ version: ObjectID) {
        if running[version.head]?.version == version { running[version.head]?.isCancelled = true }
    }

    // MARK: Candidates

    mutating func setOverflowing(_ isOverflowing: Bool, _ head: ObjectID) {
        if isOverflowing { overflowing.insert(head) } else { overflowing.remove(head) }
    }

    mutating func addCandidate(_ version: ObjectID, writtenAt time: UInt64) {
        guard candidates.count < ShardLimits.foldCandidates || candidates[version] != nil else { return }
        candidates[version] = Candidate(since: time)
    }

    /// The versions that are due for a fold, in storage order.
    func dueCandidates(now: UInt64, _ tuning: ErasureTuning, isSpaceShort: Bool) -> [ObjectID] {
        candidates.keys.filter { trigger(of: $0, now: now, tuning, isSpaceShort: isSpaceShort) != nil }.sorted()
    }

    /// Nil unless the version is due for a fold.
    func trigger(of version: ObjectID, now: UInt64, _ tuning: ErasureTuning, isSpaceShort: Bool)
        -> EncodingPolicy.Trigger?
    {
        guard let candidate = candidates[version] else { return nil }
        let idle = now - min(now, candidate.since)
        if idle >= tuning.longIdleMilliseconds || isSpaceShort { return .atRest }
        return idle >= tuning.idleMilliseconds && candidate.considered == nil ? .idle : nil
    }

    /// Records that a fold is not worthwhile, so that this trigger does not fire again.
    mutating func dismissCandidate(_ version: ObjectID, on trigger: EncodingPolicy.Trigger) {
        switch trigger {
        case .idle: candidates[version]?.considered = trigger
        case .atRest: candidates[version] = nil
        case .overflow: overflowing.remove(version)
        }
    }
}
