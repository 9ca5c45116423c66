import Protocol
import RADOS
import Storage
import Tasks
import Wire

/// The space that an image takes at one moment, as its objects report it. There is no separate counter.
public struct ImageUsage: Hashable, Sendable {
    /// The snapshot; nil for the image itself.
    public var snapshot: ImageSnapshot?
    /// The size of the image at that moment, in bytes.
    public var provisioned: UInt64
    /// The bytes of the image's own data that are new since the previous point in time, counted in blocks of 4 KiB.
    public var used: UInt64
}

extension DataObjects {
    /// The space that an image takes at `pointsInTime`, oldest first, where nil is the image itself.
    package func usage(
        of info: ImageInfo, at pointsInTime: [ImageSnapshot?], since: ImageSnapshot? = nil, census: ObjectCensus? = nil,
        progress: Progress? = nil
    ) async throws(RBDError) -> [ImageUsage] {
        let snaps = pointsInTime.map { $0?.id ?? .head }
        let all = snaps + (since.map { [$0.id] } ?? [])
        var known: [Range<UInt64>]?
        if let census { known = try await occupiedObjectRanges(of: info, at: all, by: census) }
        let numbers = if let known { known } else { try await occupiedObjectRanges(of: info, at: all, ownOnly: true) }
        let total = numbers.reduce(UInt64(0)) { $0 + $1.upperBound - $1.lowerBound }
        // Split the work into just enough pieces to run in parallel.
        let piece = min(max(total / 64, 1), 256)
        let pieces = numbers.flatMap { range in
            stride(from: range.lowerBound, to: range.upperBound, by: Int(piece)).map {
                $0..<min($0 + piece, range.upperBound)
            }
        }
        let data = DataObjects(try await store.usingDataPool(info.header, info.name))
        let counted = try await pieces.concurrentMap(progress: { progress?(UInt64($0), UInt64(pieces.count)) }) {
            objects async throws(RBDError) -> [UInt64] in
            var sums = [UInt64](repeating: 0, count: snaps.count)
            for object in objects {
                let used = try await data.usage(ofObject: object, info, at: snaps, since: since?.id)
                for index in sums.indices { sums[index] += used[index] }
            }
            return sums
        }
        return pointsInTime.indices.map { index in
            ImageUsage(
                snapshot: pointsInTime[index], provisioned: (pointsInTime[index]?.size ?? info.header.size).rawValue,
                used: counted.reduce(0) { $0 + $1[index] })
        }
    }

    /// The bytes of an image's own data, from a sample of its objects. It is exact if the sample covers them all.
    package func estimatedUsage(of info: ImageInfo, at snapshot: ImageSnapshot?) async throws(RBDError) -> UInt64 {
        let size = (snapshot?.size ?? info.header.size).rawValue
        let sample = ObjectSample(of: info.header.layout.objectCount(size))
        let data = DataObjects(try await store.usingDataPool(info.header, info.name))
        let parts = try await sample.members.concurrentMap { member async throws(RBDError) -> UInt64 in
            try await data.usage(ofObject: member.object, info, at: [snapshot?.id ?? .head], since: nil)[0]
                * member.weight
        }
        return min(size, parts.reduce(0, +))
    }

    private func usage(
        ofObject number: UInt64, _ info: ImageInfo, at snaps: [SnapID], since: SnapID?
    ) async throws(RBDError) -> [UInt64] {
        let object = ImageNaming.dataObject(prefix: Array(info.header.objectPrefix.utf8), number: number)
        if snaps.count == 1, since == nil {
            return [
                try await readDataExtents(object, info, at: snaps[0]).reduce(0) { $0 + $1.upperBound - $1.lowerBound }
            ]
        }
        // The version list shows which points in time share a version, so each version is read only once.
        guard let versions = try await listObjectVersions(object, info) else { return snaps.map { _ in 0 } }
        var used: [UInt64] = []
        var last = since
        for snap in snaps {
            let changed = last.map { versions.changes(since: $0, until: snap) } ?? [0..<info.header.objectSize]
            var sum: UInt64 = 0
            let held = try await changed.isEmpty ? [] : readDataExtents(object, info, at: snap)
            for extent in held {
                for range in changed where range.overlaps(extent) {
                    let both = range.clamped(to: extent)
                    sum += both.upperBound - both.lowerBound
                }
            }
            used.append(sum)
            last = snap
        }
        return used
    }

    /// The ranges of an object that have data at a snapshot.
    func readDataExtents(_ object: ObjectName, _ info: ImageInfo, at snap: SnapID) async throws(RBDError) -> [Range<
        UInt64
    >] {
        let steps = [.assertExists, ObjectExtents.get(offset: 0, length: info.header.objectSize)]
        return try await store.queryIfExists(steps, on: object, in: SnapshotScope(snap: snap), info.name, "its extents")
        {
            try ObjectExtents.decode($0.last ?? .empty)
        } ?? []
    }

    /// The blocks that an object owns at a snapshot.
    func readOwnBlocks(_ object: ObjectName, _ name: Name, at snap: SnapID = .head) async throws(RBDError) -> OwnBlocks
    {
        try await store.queryIfExists(
            [BlockOwnership.get], on: object, in: SnapshotScope(snap: snap), name, "an object"
        ) {
            try BlockOwnership.decode($0.first ?? .empty)
        } ?? OwnBlocks.none
    }

    func listObjectVersions(_ object: ObjectName, _ info: ImageInfo) async throws(RBDError) -> ObjectSnapshots? {
        try await store.queryIfExists([.listSnaps], on: object, info.name, "its versions") { outputs in
            var reader = ByteReader(outputs.first ?? .empty)
            return try ObjectSnapshots(from: &reader)
        }
    }
}
