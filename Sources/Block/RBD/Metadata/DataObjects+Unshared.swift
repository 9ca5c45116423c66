import Protocol
import RADOS
import Storage
import Wire

/// Measures the data that only one version of an image has.
extension DataObjects {
    /// A version of an image, without the data that it shares with the versions `before` and `after` it.
    typealias ImageVersion = (snap: SnapID, before: SnapID?, after: SnapID?)

    /// The bytes that the removal of each snapshot would free.
    package func unsharedBytes(of snapshots: [ImageSnapshot], _ info: ImageInfo) async throws(RBDError) -> [UInt64] {
        guard !snapshots.isEmpty else { return [] }
        let all = info.header.snapshots.filter { !$0.isBeingRemoved }.map(\.id)
        let versions: [ImageVersion] = snapshots.map(\.id).map { snap in
            (snap, all.last { $0 < snap }, all.first { $0 > snap } ?? .head)
        }
        let data = DataObjects(try await store.usingDataPool(info.header, info.name))
        return try await data.unsharedSpace(of: versions, info).map(\.bytes)
    }

    /// The store must be that of the data pool.
    func unsharedSpace(of versions: [ImageVersion], _ info: ImageInfo) async throws(RBDError) -> [(
        bytes: UInt64, objects: UInt64
    )] {
        let prefix = Array(info.header.objectPrefix.utf8)
        var numbers = try await occupiedObjectRanges(of: info, at: versions.map(\.snap), ownOnly: true).joined()
            .makeIterator()
        var sums = versions.map { _ in (bytes: UInt64(0), objects: UInt64(0)) }
        while case let batch = (0..<ImageLimits.reclaimBatchObjects).compactMap({ _ in numbers.next() }), !batch.isEmpty
        {
            let objects = try await batch.concurrentMap { number async throws(RBDError) -> [UInt64] in
                try await self.sizes(of: versions, ImageNaming.dataObject(prefix: prefix, number: number), info)
            }
            for sizes in objects {
                for (index, size) in sizes.enumerated() where size > 0 {
                    sums[index] = (sums[index].bytes + size, sums[index].objects + 1)
                }
            }
        }
        return sums
    }

    private func sizes(of versions: [ImageVersion], _ object: ObjectName, _ info: ImageInfo) async throws(RBDError)
        -> [UInt64]
    {
        guard let stored = try await listObjectVersions(object, info) else { return [] }
        var sizes: [UInt64] = []
        for (snap, before, after) in versions {
            var own = RangeSet(0..<info.header.objectSize)
            if let before { own.formIntersection(RangeSet(stored.changes(since: before, until: snap))) }
            if let after { own.formIntersection(RangeSet(stored.changes(since: snap, until: after))) }
            if !own.isEmpty { own.formIntersection(RangeSet(try await readDataExtents(object, info, at: snap))) }
            sizes.append(own.ranges.reduce(0) { $0 + $1.upperBound - $1.lowerBound })
        }
        return sizes
    }
}
