import Protocol
import RADOS
import Storage
import Wire

/// Measures the space that only an entry of `nacre undo` holds.
package struct UndoUsage: Sendable {
    /// The space in one pool, not counting replication.
    package struct Part: Sendable {
        package let pool: PoolID
        package var bytes: UInt64 = 0
        package var objects: UInt64 = 0
        /// True if kept clones read the data, so that it stays until they are freed too.
        package var hasKeptClones = false
    }

    private let store: ImageStore

    package init(_ store: ImageStore) { self.store = store }

    /// One part for each image. Data that a user's clone needs does not count. Data that several kept snapshots share
    /// counts for the newest, and the snapshots of a kept image count for the image.
    package func measure(_ entry: UndoEntry) async throws(RBDError) -> [Part] {
        let kept: [(info: ImageInfo, snapshot: ImageSnapshot?)] =
            entry.record.keepsImage ? entry.images.map { ($0, nil) } : entry.snapshots.map { ($0.info, $0.snapshot) }
        var parts: [Part] = []
        for (info, snapshot) in kept {
            if snapshot != nil, try await UndoIndex(store).entry(ofImage: info.id) != nil { continue }
            guard let data = try await store.usingDataPoolIfItExists(info.header, info.name),
                try await ImageClones(store).children(of: info, at: snapshot?.id).isEmpty
            else { continue }
            var part = try await DataObjects(data).measure(info, snapshot, into: info.header.dataPool ?? store.poolID)
            part.hasKeptClones = try await ImageClones(store).hasClones(info.id, at: snapshot?.id)
            parts.append(part)
        }
        return parts
    }
}

extension DataObjects {
    fileprivate func measure(_ info: ImageInfo, _ snapshot: ImageSnapshot?, into pool: PoolID) async throws(RBDError)
        -> UndoUsage.Part
    {
        let all = info.header.snapshots.filter { !$0.isBeingRemoved }
        let versions: [ImageVersion] = (snapshot.map { [$0.id] } ?? all.map(\.id) + [.head]).map { snap in
            let before = snapshot == nil ? nil : all.last { $0.id < snap && !$0.isKept }?.id
            return (snap, before, snap == .head ? nil : all.first { $0.id > snap }?.id ?? .head)
        }
        return try await unsharedSpace(of: versions, info).reduce(into: UndoUsage.Part(pool: pool)) {
            ($0.bytes, $0.objects) = ($0.bytes + $1.bytes, $0.objects + $1.objects)
        }
    }
}
