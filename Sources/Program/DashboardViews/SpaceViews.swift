import CommandSupport
import ImageCommands
import Protocol
import RADOS
import RBD
import Reports
import Viewers
import Wire

/// What fills a pool. All sizes are bytes of one copy, as in `rbd du`.
package struct PoolSpace: Codable, Sendable {
    struct Item: Codable {
        enum Kind: String, Codable, CaseIterable { case image, trash, undo }

        let kind: Kind
        /// The pool that lists it, with the namespace. It differs from this pool for an image with a data pool.
        let pool: Name
        let id: String
        /// The spec of an image, or the description of an entry of `undo`.
        let name: Name
        let used: UInt64
        /// Absent for an entry of `undo`.
        var size: UInt64?
        var snapshots: Int?
        /// For an entry of `undo`, in seconds since 1970.
        var expires: UInt64?
    }

    private static let itemLimit = 1000

    /// The sums of all items.
    let images: UInt64
    let trash: UInt64
    let undo: UInt64
    /// The number of items, and the largest.
    let total: Int
    let items: [Item]

    package static func requireVisible(_ name: Name, for viewer: Viewer) async throws {
        _ = try await viewer.visibility().imagePools(only: name)
    }

    /// Images of other pools are only searched for a pool without images of its own, as a data pool is.
    package init(_ name: Name, for viewer: Viewer) async throws {
        let (visibility, target) = (
            try await viewer.visibility(), try await viewer.cluster.pool(PoolSpec(pool: name)).id
        )
        func items(in pool: Name) async throws -> [Item] {
            var found: [Item] = []
            for place in try await viewer.cluster.poolAndNamespaces(in: pool) where visibility.includes(place) {
                found += try await Self.items(in: place, storedIn: target, viewer)
            }
            return found
        }
        var all = try await items(in: name)
        for other in all.isEmpty ? try visibility.imagePools(only: nil) : [] where other != name {
            all += try await items(in: other)
        }
        func sum(_ kind: Item.Kind) -> UInt64 { all.reduce(0) { $0 + ($1.kind == kind ? $1.used : 0) } }
        (images, trash, undo, total) = (sum(.image), sum(.trash), sum(.undo), all.count)
        self.items = Array(all.sorted { ($1.used, $0.name) < ($0.used, $1.name) }.prefix(Self.itemLimit))
    }

    private static func items(in place: PoolSpec, storedIn target: PoolID, _ viewer: Viewer) async throws -> [Item] {
        let images = try await viewer.images(in: place), store = images.store, pool = Name(place.description)
        var found: [(kind: Item.Kind, info: ImageInfo)] = []
        for image in await images.infos(try await images.list()) {
            // An image that is being created or removed is not counted.
            do { found.append((.image, try image.get())) } catch { if error.errno != Errno.noEntry { throw error } }
        }
        for (id, entry) in try await images.trash() {
            if let info = try await store.info(withID: id, entry.name) { found.append((.trash, info)) }
        }
        found.removeAll { $0.info.header.dataPool ?? store.poolID != target }
        let census = try await images.census(of: found.map(\.info))
        var items: [Item] = []
        for (kind, info) in found {
            let used = try await images.usage(of: info, at: info.measuredPoints, census: census).reduce(0) {
                $0 + $1.used
            }
            items.append(
                Item(
                    kind: kind, pool: pool, id: info.id, name: Name("\(place)/\(info.name)"), used: used,
                    size: info.header.size.rawValue, snapshots: info.header.visibleSnapshots.count))
        }
        for entry in try await viewer.cluster.undoEntries(in: store) {
            guard entry.images.contains(where: { $0.header.dataPool ?? store.poolID == target }) else { continue }
            let used = try await UndoUsage(store).measure(entry).reduce(0) { $0 + ($1.pool == target ? $1.bytes : 0) }
            items.append(
                Item(
                    kind: .undo, pool: pool, id: entry.record.id, name: Name(entry.text(in: store)), used: used,
                    expires: entry.record.expires))
        }
        return items
    }
}

/// The space of an image and of its snapshots, in bytes of one copy.
package struct ImageSpace: Codable, Sendable {
    struct Snapshot: Codable {
        let name: Name
        /// What is new since the snapshot before it, as in `rbd du`.
        let used: UInt64
        /// What no other snapshot has, nor the image. Its removal frees that, unless it has clones.
        let unshared: UInt64
    }

    /// With all snapshots.
    let used: UInt64
    let snapshots: [Snapshot]

    /// Measures the image that has a name now.
    package struct Meter: Sendable {
        private let images: Images
        private let info: ImageInfo

        package init(_ spec: ImageSpec, for viewer: Viewer) async throws {
            let images = try await viewer.images(in: spec.place)
            self.images = images
            info = try await viewer.read("image '\(spec)'") { try await images.info(spec.image) }.get()
        }

        package var subject: String { "image \(images.store.poolID) \(info.id)" }

        @Sendable package func measure() async throws -> ImageSpace {
            let usage = try await images.usage(of: info, at: info.measuredPoints),
                visible = info.header.visibleSnapshots
            let unshared = try await DataObjects(images.store).unsharedBytes(of: visible, info)
            return ImageSpace(
                used: usage.reduce(0) { $0 + $1.used },
                snapshots: zip(visible, unshared).map { snapshot, bytes in
                    Snapshot(
                        name: snapshot.name, used: usage.first { $0.snapshot == snapshot }?.used ?? 0, unshared: bytes)
                })
        }
    }
}

extension ImageInfo {
    /// The snapshots that are kept for `undo` are measured with their entries.
    fileprivate var measuredPoints: [ImageSnapshot?] {
        header.snapshots.filter { !$0.isBeingRemoved && !$0.isKept } + [nil]
    }
}

/// The deleted pools that `undo` keeps. A restricted key sees none.
package struct DeletedPools: Report, Sendable {
    struct Pool: Codable {
        /// That of its entry of `undo`.
        let id: String
        let name: Name
        let bytes: UInt64
        let expires: UInt64?
    }

    let pools: [Pool]

    package init(for viewer: Viewer) async throws {
        let kept = try await viewer.visibility().isRestricted ? [] : viewer.cluster.undoStatus().pools
        pools = kept.map { Pool(id: $0.id, name: $0.name, bytes: $0.bytes, expires: $0.expires) }
    }
}
