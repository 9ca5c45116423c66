import Protocol
import RADOS
import Storage
import Tasks
import Wire

/// Records lost objects in the headers of their images and of these images' clones, so that diffs include them.
package enum ImageLosses {
    /// The headers may be unavailable too.
    private static let timeout = Duration.seconds(10)

    /// False if a loss may not be recorded, also below the level that has such records.
    package static func record(_ objects: some Collection<ObjectID>, in cluster: Cluster) async -> Bool {
        let numbers = objects.compactMap(ImageOwners.place).reduce(into: [ImagePlace: [UInt64]]()) {
            $0[$1.image, default: []].append($1.number)
        }
        let results = await numbers.sorted { $0.key.id < $1.key.id }.concurrentMap { place, numbers in
            let isRecorded = try? await withTimeout(timeout, then: .abandon) {
                guard let store = try await ImageOwners.store(at: place, in: cluster) else { return true }
                return try await record(objects: numbers, ofID: place.id, in: store)
            }
            return isRecorded ?? false
        }
        return !results.contains(false)
    }

    package static func record(objects numbers: [UInt64], ofID id: String, in store: ImageStore)
        async throws(RBDError) -> Bool
    {
        guard let header = try await store.header(of: id, Name(id)), mayHaveCopies(header) else { return true }
        guard await store.pool.level.supports(.lostRanges) else { return false }
        let ranges = numbers.flatMap { header.layout.ranges(of: 0..<header.objectSize, in: $0) }
        try await record(RangeSet(ranges), at: ImagePlace(id, in: store), from: store)
        return true
    }

    /// A mirror's copy has no snapshot until its first diff is complete.
    private static func mayHaveCopies(_ header: ImageHeader) -> Bool {
        !header.snapshots.isEmpty || header.mirror != nil
    }

    private static func record(_ ranges: RangeSet<UInt64>, at place: ImagePlace, from store: ImageStore)
        async throws(RBDError)
    {
        for _ in 0..<ImageLimits.attempts {
            guard let (there, info) = try await store.image(at: place), mayHaveCopies(info.header) else { return }
            var lost = info.header.lostRanges ?? LostRanges()
            lost.add(ranges, snapshots: info.header.snapshots.map(\.id))
            let steps: [ObjectOperation] = .swap(
                ImageNaming.lostRanges, from: info.header.lostRanges?.encoded, to: lost.encoded, after: [.assertExists])
            guard try await there.performGuarded(steps, on: info.headerObject, info.name) else { continue }
            let clones = try await ImageClones(there).clones(of: info.id, info.name, at: nil).children.map {
                ImagePlace(pool: $0.pool, namespace: $0.namespace, id: $0.id)
            }
            _ = try await clones.concurrentMap { clone throws(RBDError) in
                try await record(ranges, at: clone, from: there)
            }
            return
        }
        throw .contended(store.displayName(Name(place.id)))
    }
}
