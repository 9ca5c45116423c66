import Protocol
import RADOS
import Storage
import Wire

/// One search through a final image, which frees the data that nobody can read.
///
/// It changes only the heads of objects. A head that was not written since a snapshot is also the object's version in
/// that snapshot, so a change without a snap context frees the data of both. OSDs let no client change older versions:
/// these stay until their snapshots are removed.
struct UnreadableData: Sendable {
    /// What a complete search has found.
    struct Summary {
        var objects = 0
        /// True if some heads still have data.
        var hasDataLeft = false
    }

    /// What to do with an object whose head is a part of snapshots.
    private struct Change: Sendable {
        let object: ObjectName
        var requests: [[ObjectOperation]] = []
        var leavesData = false
    }

    private let readers: ImageReaders
    /// A store with access to the data pool.
    private let store: ImageStore
    private var info: ImageInfo { readers.info }
    private var objects: DataObjects { DataObjects(store) }

    init(of readers: ImageReaders, in store: ImageStore) async throws(RBDError) {
        precondition(readers.info.header.formerSize != nil, "image \(readers.info.id) can still be restored")
        self.readers = readers
        self.store = try await store.usingDataPool(readers.info.header, readers.info.name)
    }

    /// Nil if the search has ended early, because the readers have changed or did not answer.
    func free() async throws(RBDError) -> Summary? {
        var summary = Summary()
        var numbers = try await objects.occupiedObjectRanges(of: info, ownOnly: true).joined().makeIterator()
        while !Task.isCancelled {
            let batch = (0..<ImageLimits.reclaimBatchObjects).compactMap { _ in numbers.next() }
            if batch.isEmpty { return summary }
            let changes = try await batch.concurrentMap { number async throws(RBDError) -> Change? in
                try await examine(number)
            }.compactMap(\.self)
            summary.objects += batch.count
            summary.hasDataLeft = summary.hasDataLeft || changes.contains(where: \.leavesData)
            guard changes.contains(where: { !$0.requests.isEmpty }) else { continue }
            guard try await readers.confirm() else { return nil }
            _ = try await changes.concurrentMap { change async throws(RBDError) -> Void in
                for steps in change.requests { _ = try await store.performGuarded(steps, on: change.object, info.name) }
            }
        }
        return nil
    }

    /// Removes a head that is in no snapshot at once, since no reader has a say in that.
    private func examine(_ number: UInt64) async throws(RBDError) -> Change? {
        let object = ImageNaming.dataObject(prefix: Array(info.header.objectPrefix.utf8), number: number)
        guard let versions = try await objects.listObjectVersions(object, info), versions.headSize != nil else {
            return nil
        }
        let snapshots = info.header.snapshots.filter { versions.areSame($0.id, .head) }
        guard !snapshots.isEmpty else {
            try await store.removeObject(object, info.name, in: SnapshotScope(context: info.header.context))
            return nil
        }
        guard snapshots.map(\.id).allSatisfy(readers.isReadOnlyByClones) else {
            return Change(object: object, leavesData: true)
        }
        return try await change(of: object, number, at: snapshots)
    }

    private func change(of object: ObjectName, _ number: UInt64, at snapshots: [ImageSnapshot])
        async throws(RBDError) -> Change
    {
        let layout = info.header.layout
        let data = layout.ranges(ofParts: try await objects.readDataExtents(object, info, at: .head), in: number)
        var content = data
        // In a clone, a block without data still hides the parent.
        if snapshots.contains(where: { $0.parent != nil }) {
            content.formUnion(layout.ranges(ownedBy: try await objects.readOwnBlocks(object, info.name), in: number))
        }
        let readable = try await readers.readable(content, at: snapshots.map(\.id))
        guard !readable.isEmpty else { return Change(object: object, requests: [[.remove]]) }
        let parts = RangeSet(data.subtracting(readable).ranges.map { layout.part(of: $0, in: number) }).ranges
        let zeros = parts.map { ObjectOperation.zero(offset: $0.lowerBound, length: UInt64($0.count)) }
        let guards: [ObjectOperation] = [.tryWhenFull, .assertExists]
        let room = OperationLimits.steps - guards.count
        return Change(
            object: object,
            requests: stride(from: 0, to: zeros.count, by: room).map { guards + zeros[$0...].prefix(room) },
            leavesData: true)
    }
}
