/// An object with its states at snapshots, as clients see them: the present state, and the states that writes under
/// newer snapshots preserve.
public struct VersionedObject: Hashable, Sendable {
    /// The snapshots that a request refers to.
    public struct Scope: Hashable, Sendable {
        /// The snapshot at which it reads; nil for the present state.
        public var snap: UInt64?
        /// The newest snapshot that the writer knows of; 0 for none.
        public var sequence: UInt64
        /// The snapshots that exist according to the writer, newest first.
        public var snaps: [UInt64]

        /// The default is the present state without snapshots.
        public init(snap: UInt64? = nil, sequence: UInt64 = 0, snaps: [UInt64] = []) {
            self.snap = snap
            self.sequence = sequence
            self.snaps = snaps
        }
    }

    private struct Kept: Hashable {
        var snap: UInt64
        /// Nil once no request needs it.
        var object: ObjectModel?
    }

    /// The present state.
    public private(set) var head = ObjectModel()
    /// The newest snapshot that a change of the object knew of: at newer ones, the object has its present state.
    public private(set) var sequence: UInt64 = 0
    /// Its states at snapshots at which it existed.
    private var kept: [Kept] = []

    /// An object that does not exist, at any snapshot.
    public init() {}

    /// The errno of a request for a deleted snapshot.
    public static let stale: Int32 = 116

    /// The state of the object at a snapshot.
    public func object(at snap: UInt64) -> ObjectModel {
        snap > sequence ? head : kept.first { $0.snap == snap }?.object ?? ObjectModel()
    }

    /// Executes a request atomically.
    public mutating func apply(_ steps: [ObjectModel.Step], _ scope: Scope) -> ObjectModel.Outcome {
        if let snap = scope.snap {
            var object = object(at: snap)
            return object.apply(steps)
        }
        guard steps.contains(where: \.isWrite) else { return head.apply(steps) }
        var next = head
        if case .rollback(let snap)? = steps.first {
            // The object already has this state, so nothing changes.
            guard snap <= sequence else { return ObjectModel.Outcome() }
            next = object(at: snap)
        } else {
            let outcome = next.apply(steps)
            guard outcome.errno == 0 else { return outcome }
        }
        guard head.exists || next.exists else { return ObjectModel.Outcome() }
        keep(for: scope)
        head = next
        // Nothing remains that could refer to snapshots.
        if !head.exists, kept.isEmpty { sequence = 0 }
        return ObjectModel.Outcome()
    }

    private mutating func keep(for scope: Scope) {
        guard scope.sequence > sequence else { return }
        if head.exists {
            for snap in scope.snaps where snap > sequence { kept.append(Kept(snap: snap, object: head)) }
        }
        sequence = scope.sequence
    }

    /// Forgets its states at snapshots that nobody will read. It still knows that it existed at them.
    mutating func forgetStates(where isUnused: (UInt64) -> Bool) {
        for index in kept.indices where kept[index].object != nil && isUnused(kept[index].snap) {
            kept[index].object = nil
        }
    }

    /// True when only deleted snapshots need the remaining versions: then they may disappear at any time.
    public func isTrimmable(_ removed: Set<UInt64>) -> Bool {
        !head.exists && sequence > 0 && kept.allSatisfy { removed.contains($0.snap) }
    }

    /// The object, for a failing run.
    public var description: String {
        let versions = kept.map { " \($0.snap): \($0.object?.description ?? "unused")" }.joined()
        return sequence == 0 ? head.description : "\(head.description) since \(sequence)\(versions)"
    }
}
