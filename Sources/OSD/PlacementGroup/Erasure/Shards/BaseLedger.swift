import Storage
import Wire

/// Identifies a base by its number and object. The number alone is not unique: after a PG merge, two objects may have
/// bases with the same number.
struct BaseKey: Hashable, Comparable {
    let number: BaseID
    let head: ObjectID

    init(_ number: BaseID, of version: ObjectID) { (self.number, head) = (number, version.head) }
    init(of shard: ShardID) { self.init(shard.base, of: shard.object) }

    static func < (left: BaseKey, right: BaseKey) -> Bool { (left.number, left.head) < (right.number, right.head) }
}

/// Tracks the bases that must not be dropped yet, even if no layout refers to them.
struct BaseLedger {
    /// A base that has possibly lost its last reference.
    struct Release {
        /// The base may be dropped when all copies have committed this write.
        let version: Version
        /// True while the object's versions are being loaded.
        fileprivate(set) var isLoading = false
    }

    /// The newest number in use.
    private(set) var last = BaseID.none
    /// New bases that no layout refers to yet, with their objects. They are being stored, or wait for their write.
    private(set) var pending: [BaseID: ObjectID] = [:]
    /// The pending bases that some shard holder did not get.
    private(set) var incomplete: Set<BaseID> = []
    /// The pending bases that may have inherited damaged chunks.
    private(set) var suspect: Set<BaseID> = []
    /// The pending base of each object that a direct write has locked.
    private var directWrites: [ObjectID: BaseID] = [:]
    private(set) var released: [BaseKey: Release] = [:]

    /// The number for a new base; nil if the epoch has none left.
    mutating func allocateID(for head: ObjectID, in epoch: Epoch) -> BaseID? {
        guard let base = last.next(in: epoch) else { return nil }
        last = base
        pending[base] = head.head
        return base
    }

    mutating func markIncomplete(_ base: BaseID) { incomplete.insert(base) }

    mutating func markPendingAsSuspect(of head: ObjectID) {
        suspect.formUnion(pending.filter { $0.value == head }.keys)
    }

    /// Records that the base was stored for the write that holds the object lock.
    mutating func retainForWrite(of head: ObjectID, naming base: BaseID) { directWrites[head] = base }

    /// Called when the object is unlocked. Returns the base that was stored for its direct write, if any.
    mutating func takeDirectWriteBase(of head: ObjectID) -> BaseID? {
        directWrites.isEmpty ? nil : directWrites.removeValue(forKey: head)
    }

    /// Marks the base as possibly unreferenced. Either a write has replaced it, or it is new and its write has ended.
    mutating func markReleased(_ base: BaseID, of head: ObjectID, at version: Version) {
        endPending(base)
        let key = BaseKey(base, of: head)
        released[key] = Release(version: version, isLoading: released[key]?.isLoading ?? false)
    }

    /// The released bases whose writes are committed.
    func committedReleases(committed: Version) -> [(key: BaseKey, value: Release)] {
        released.filter { $0.value.version <= committed && !$0.value.isLoading }.sorted { $0.key < $1.key }
    }

    mutating func setLoading(_ isLoading: Bool, for base: BaseKey) { released[base]?.isLoading = isLoading }

    mutating func forget(_ base: BaseKey) {
        endPending(base.number)
        released[base] = nil
    }

    private mutating func endPending(_ base: BaseID) {
        pending[base] = nil
        incomplete.remove(base)
        suspect.remove(base)
    }

    /// True if the base is being stored, or was released and not dropped yet.
    func isInUse(_ base: BaseKey) -> Bool { pending[base.number] != nil || released[base] != nil }

    /// Forgets all tracked bases. The next shard scan drops any that are unreferenced.
    mutating func forgetAll() { self = BaseLedger(last: last) }
}

extension BaseLedger {
    private init(last: BaseID) { self.last = last }
}
