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
    /// A version of an image, without the data that it shares with the versions `before` and `after` it.
    private typealias Version = (snap: SnapID, before: SnapID?, after: SnapID?)

    fileprivate func measure(_ info: ImageInfo, _ snapshot: ImageSnapshot?, into pool: PoolID) async throws(RBDError)
        -> UndoUsage.Part
    {
        let all = info.header.snapshots.filter { !$0.isBeingRemoved }
        let versions: [Version] = (snapshot.map { [$0.id] } ?? all.map(\.id) + [.head]).map { snap in
            let before = snapshot == nil ? nil : all.last { $0.id < snap && !$0.isKept }?.id
            return (snap, before, snap == .head ? nil : all.first { $0.id > snap }?.id ?? .head)
        }
        let prefix = Array(info.header.objectPrefix.utf8)
        var numbers = try await occupiedObjectRanges(of: info, at: versions.map(\.snap), ownOnly: true).joined()
            .makeIterator()
        var part = UndoUsage.Part(pool: pool)
        while case let batch = (0..<ImageLimits.reclaimBatchObjects).compactMap({ _ in numbers.next() }), !batch.isEmpty
        {
            let sizes = try await batch.concurrentMap { number async throws(RBDError) -> [UInt64] in
                try await self.sizes(of: versions, ImageNaming.dataObject(prefix: prefix, number: number), info)
            }
            for size in sizes.joined() where size > 0 {
                (part.bytes, part.objects) = (part.bytes + size, part.objects + 1)
            }
        }
        return part
    }

    private func sizes(of versions: [Version], _ object: ObjectName, _ info: ImageInfo) async throws(RBDError)
        -> [UInt64]
    {
        guard let stored = try await listObjectVersions(object, info) else { return [] }
        var sizes: [UInt64] = []
        for (snap, before, after) in versions {
            var own = RangeSet(0..<info.header.objectSize)
            if let before { own.formIntersection(RangeSet(stored.changes(since: before, until: snap))) }
            if let after { own.formIntersection(RangeSet(stored.changes(since: snap, until: after))) }
            guard !own.isEmpty else { continue }
            own.formIntersection(RangeSet(try await readDataExtents(object, info, at: snap)))
            sizes.append(own.ranges.reduce(0) { $0 + $1.upperBound - $1.lowerBound })
        }
        return sizes
    }
}
