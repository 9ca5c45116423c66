import DequeModule
import Storage
import Wire

/// The objects that wait for recovery, in order. It knows the queued clones of each object, so that they can go first.
struct RecoveryQueue {
    private var objects: Deque<ObjectID> = []
    /// The clones that were queued and have not started, under their heads.
    private var clones: [ObjectID: Set<SnapID>] = [:]
    /// Versions that wait for the recovery of an older one, under their heads.
    private var parked: [ObjectID: Set<SnapID>] = [:]

    var first: ObjectID? { objects.first }
    var isEmpty: Bool { objects.isEmpty && parked.isEmpty }
    var count: Int { parked.values.reduce(objects.count) { $0 + $1.count } }

    mutating func append(_ object: ObjectID) {
        objects.append(object)
        if object.snap != .head { clones[object.head, default: []].insert(object.snap) }
    }

    mutating func removeFirst() { markStarted(objects.removeFirst()) }

    /// The queued clones that are older than this version, oldest first.
    func clones(before object: ObjectID) -> [ObjectID] {
        guard let queued = clones[object.head] else { return [] }
        return queued.filter { $0 < object.snap }.sorted().map(object.at)
    }

    /// Records that recovery of this version has started, so newer versions of the object no longer wait for its start.
    mutating func markStarted(_ object: ObjectID) { Self.remove(object, from: &clones) }

    /// Sets the first object aside.
    mutating func parkFirst() {
        let object = objects.removeFirst()
        parked[object.head, default: []].insert(object.snap)
    }

    /// Puts the oldest parked version of each object first, unless that object is busy.
    mutating func unpark(unless isBusy: (_ head: ObjectID) -> Bool) {
        for head in parked.keys.sorted() where !isBusy(head) {
            guard let object = parked[head]?.min().map(head.at) else { continue }
            Self.remove(object, from: &parked)
            objects.prepend(object)
        }
    }

    private static func remove(_ object: ObjectID, from versions: inout [ObjectID: Set<SnapID>]) {
        guard versions[object.head]?.remove(object.snap) != nil else { return }
        if versions[object.head]?.isEmpty == true { versions[object.head] = nil }
    }
}
