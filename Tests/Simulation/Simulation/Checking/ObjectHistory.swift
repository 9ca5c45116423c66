/// The requests of clients on one object, and the answers, in the order of events.
public struct ObjectHistory: Sendable {
    public struct Operation: Sendable {
        /// The client. Changes of one client to one object take effect in the order in which they were begun, and its
        /// reads come after its earlier changes, unless they `mayPass` them.
        public var client: Int
        /// The requested steps.
        public var steps: [ObjectModel.Step]
        /// The snapshots that the request refers to.
        public var scope: VersionedObject.Scope
        /// The answer; nil when there was none. Then the request took effect at any time after its beginning, or never.
        public var outcome: ObjectModel.Outcome?

        /// The snapshot that it reads, or rolls back to.
        fileprivate var snapshot: UInt64? {
            if case .rollback(let snap)? = steps.first { snap } else { scope.snap }
        }

        /// False for a read without an answer, which proves nothing.
        fileprivate var matters: Bool { outcome != nil || steps.contains(where: \.isWrite) }

        /// True for a single read of the head, and a single write of other blocks.
        fileprivate func mayPass(_ other: Operation) -> Bool {
            guard steps.count == 1, other.steps.count == 1, scope.snap == nil, case .read(let read) = steps[0],
                case .write(let written, _) = other.steps[0]
            else { return false }
            return !read.overlaps(written)
        }
    }

    enum Event {
        case begun(Int)
        case ended(Int)
        case removed(UInt64)
    }

    /// The requests, in the order in which they began.
    public private(set) var operations: [Operation] = []
    private(set) var events: [Event] = []

    /// An object without requests; it does not exist.
    public init() {}

    /// A request begins; returns its number for `end`.
    public mutating func begin(
        client: Int, _ steps: [ObjectModel.Step], _ scope: VersionedObject.Scope = VersionedObject.Scope()
    ) -> Int {
        operations.append(Operation(client: client, steps: steps, scope: scope))
        events.append(.begun(operations.count - 1))
        return operations.count - 1
    }

    /// A request is answered.
    public mutating func end(_ number: Int, _ outcome: ObjectModel.Outcome) {
        precondition(operations[number].outcome == nil, "operation \(number) ends twice")
        operations[number].outcome = outcome
        events.append(.ended(number))
    }

    /// The removal of a snapshot begins: from now on, requests that refer to it may be refused.
    public mutating func remove(snap: UInt64) { events.append(.removed(snap)) }

    /// Nil when some order of the requests explains every answer. In such an order, a request that was answered before
    /// another began comes first, each client's requests keep their order, and each answer follows from the requests
    /// before it. Otherwise describes the first answer that cannot be explained.
    ///
    /// The search goes through the history once. Its state is the set of all pairs of an object's state and the pending
    /// requests that are part of it. At an answer, only the pairs that include its request remain (Wing and Gong's
    /// search, with the states kept together as in Lowe's variant). It is exponential in the number of concurrent
    /// requests, and linear in time. So narrow searches come first: any order that they find is valid.
    public func violation() -> String? {
        [1, 2, 3, 5, 8].contains { violation(depth: $0) == nil } ? nil : violation(depth: .max)
    }

    private func violation(depth: Int) -> String? {
        var search = Search(operations, depth: depth)
        for event in events {
            switch event {
            case .begun(let number): search.begin(number)
            case .removed(let snap): search.removed.insert(snap)
            case .ended(let number):
                let before = search.possible
                guard search.end(number) else {
                    return describe(number, pending: search.pendingNumbers, before)
                }
            }
        }
        return nil
    }

    private func describe(_ number: Int, pending: [Int], _ before: Set<Search.Candidate>) -> String {
        func text(_ number: Int) -> String {
            let operation = operations[number]
            let outcome = operation.outcome.map { "\($0)" } ?? "nothing"
            let scope = operation.scope
            let at = scope.snap.map { " at \($0)" } ?? ""
            let under = scope.sequence > 0 ? " under \(scope.sequence) of \(scope.snaps)" : ""
            return "#\(number) of client \(operation.client): \(operation.steps)\(at)\(under) was told \(outcome)"
        }
        let states = Set(before.map { $0.state.description })
        let recent = operations.indices.prefix(number).suffix(6).map(text)
        return
            (["nothing explains \(text(number))", "the state may have been \(states.sorted().prefix(8))", "under way:"]
            + pending.filter { $0 != number }.map(text) + ["before:"] + recent).joined(separator: "\n      ")
    }
}

/// The search through a history: the possible states, and the pending requests that are part of each.
private struct Search {
    struct Candidate: Hashable {
        var state: VersionedObject
        /// By slot: pending requests that have taken effect, or never will.
        var settled: UInt64
    }

    /// A set without needless candidates. A request without an answer need never take effect. So of two candidates with equal
    /// states, the one that has settled only some of the other's unanswered requests explains all that the other does.
    private struct Candidates {
        let unanswered: UInt64
        /// By state and answered requests, the settled unanswered ones.
        private var masks: [Candidate: [UInt64]] = [:]

        init(unanswered: UInt64) { self.unanswered = unanswered }

        /// False if the candidate adds nothing.
        mutating func insert(_ candidate: Candidate) -> Bool {
            let key = Candidate(state: candidate.state, settled: candidate.settled & ~unanswered)
            let mask = candidate.settled & unanswered
            let known = masks[key] ?? []
            guard !known.contains(where: { $0 & ~mask == 0 }) else { return false }
            masks[key] = known.filter { mask & ~$0 != 0 } + [mask]
            return true
        }

        var all: Set<Candidate> {
            Set(masks.flatMap { key, masks in masks.map { Candidate(state: key.state, settled: key.settled | $0) } })
        }
    }

    private let operations: [ObjectHistory.Operation]
    private(set) var possible: Set<Candidate> = [Candidate(state: VersionedObject(), settled: 0)]
    /// Snapshots whose removal has begun.
    var removed: Set<UInt64> = []
    /// The pending requests, by slot.
    private var slots: [Int?] = []
    private var slotOfRequest: [Int: Int] = [:]
    /// By snapshot, the number of pending and future requests that need its state.
    private var uses: [UInt64: Int] = [:]

    /// The most other requests that may change the state at one answer, before the answered one.
    private let depth: Int

    init(_ operations: [ObjectHistory.Operation], depth: Int) {
        (self.operations, self.depth) = (operations, depth)
        for snap in operations.filter(\.matters).compactMap(\.snapshot) { uses[snap, default: 0] += 1 }
    }

    var pendingNumbers: [Int] { slotOfRequest.keys.sorted() }

    mutating func begin(_ number: Int) {
        guard operations[number].matters else { return }
        let free = slots.firstIndex(of: nil) ?? slots.count
        precondition(free < 64, "more than 64 requests under way on an object")
        if free == slots.count { slots.append(number) } else { slots[free] = number }
        slotOfRequest[number] = free
    }

    /// Keeps the possibilities that include the request. False when there is none.
    mutating func end(_ number: Int) -> Bool {
        guard let target = slotOfRequest[number] else { preconditionFailure("\(number) was not begun") }
        let bit: UInt64 = 1 << UInt64(target)
        if let snap = operations[number].snapshot { uses[snap, default: 0] -= 1 }
        let unanswered = slots.enumerated().reduce(UInt64(0)) { mask, slot in
            slot.element.map { operations[$0].outcome == nil } == true ? mask | 1 << UInt64(slot.offset) : mask
        }
        var (found, seen) = (Candidates(unanswered: unanswered), Candidates(unanswered: unanswered))
        // Breadth first, so that a candidate comes before those that it makes unnecessary.
        var open = possible.sorted { $0.settled.nonzeroBitCount < $1.settled.nonzeroBitCount }.filter {
            seen.insert($0)
        }.map { (candidate: $0, others: 0) }[...]
        while var (next, others) = open.popFirst() {
            if next.settled & bit != 0 {
                next.settled &= ~bit
                // Otherwise each snapshot that races with a write, and that nobody reads, doubles the candidates.
                next.state.forgetStates { uses[$0, default: 0] == 0 }
                _ = found.insert(next)
                continue
            }
            if let after = settlingWithoutEffect(next) {
                if seen.insert(after) { open.append((after, others)) }
                continue
            }
            others += 1
            for index in slots.indices where next.settled & (1 << UInt64(index)) == 0 {
                guard let other = slots[index], index == target || others <= depth else { continue }
                if let after = step(next, other, at: index), seen.insert(after) { open.append((after, others)) }
                guard next.state.isTrimmable(removed) else { continue }
                let bare = Candidate(state: VersionedObject(), settled: next.settled)
                if let after = step(bare, other, at: index), seen.insert(after) { open.append((after, others)) }
            }
        }
        slotOfRequest[number] = nil
        slots[target] = nil
        possible = found.all
        return !possible.isEmpty
    }

    /// Settles a read or a refused write that this state explains; nil if there is none. Doing so later would explain
    /// nothing more, so the orders of such requests need no search.
    private func settlingWithoutEffect(_ from: Candidate) -> Candidate? {
        for case (let index, let number?) in slots.enumerated() where from.settled & (1 << UInt64(index)) == 0 {
            guard let outcome = operations[number].outcome,
                outcome.errno == ObjectModel.noSpace || !operations[number].steps.contains(where: \.isWrite)
            else { continue }
            let settled = Candidate(state: from.state, settled: from.settled | 1 << UInt64(index))
            if step(from, number, at: index) == settled { return settled }
        }
        return nil
    }

    private func isAboutRemoved(_ operation: ObjectHistory.Operation) -> Bool {
        operation.snapshot.map { removed.contains($0) } ?? false
    }

    /// The result of applying `number`, in its slot, to a possibility; nil when it cannot come next.
    private func step(_ from: Candidate, _ number: Int, at index: Int) -> Candidate? {
        var next = from
        next.settled |= 1 << UInt64(index)
        let operation = operations[number]
        // It was refused immediately, so the client's earlier requests may still be pending.
        if operation.outcome?.errno == VersionedObject.stale { return isAboutRemoved(operation) ? next : nil }
        for (other, at) in slotOfRequest where other < number && operations[other].client == operation.client {
            // A read whose answer was lost is repeated, after a later change that was kept.
            guard operations[other].steps.contains(where: \.isWrite) else { continue }
            guard next.settled & (1 << UInt64(at)) == 0, !operation.mayPass(operations[other]) else { continue }
            // A change without an answer may never have been executed, but not after its successor.
            guard operations[other].outcome == nil else { return nil }
            next.settled |= 1 << UInt64(at)
        }
        if operation.outcome?.errno == ObjectModel.noSpace { return next }
        let outcome = next.state.apply(operation.steps, operation.scope)
        if let answer = operation.outcome, answer != outcome { return nil }
        return next
    }
}
