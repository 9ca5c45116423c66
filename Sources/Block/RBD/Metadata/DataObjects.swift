import Protocol
import RADOS
import Tasks
import Wire

/// Lists, measures and removes the data objects of images. Methods that take a prefix need a store with access to the
/// data pool (`usingDataPool`).
package struct DataObjects: Sendable {
    /// Which objects a listing has.
    enum Selection {
        /// Those that exist at a snapshot or now; for `.none`, at any time.
        case existing(at: SnapID)
        /// At least those that have changed since the oldest of these snapshots.
        case changed(since: SnapContext)
    }

    let store: ImageStore

    package init(_ store: ImageStore) { self.store = store }

    /// Removes the data objects that exist, or those with certain numbers. The placement groups are asked which objects
    /// exist, so the cost depends on the amount of data and not on the size of the image. Parts of the pool are
    /// processed in parallel. Stops when the lease, if there is one, is lost.
    func removeDataObjects(
        prefix: String, _ name: Name, _ lease: ChangeLease?, _ progress: Progress?, context: SnapContext = .none,
        if isWanted: @escaping @Sendable (UInt64) -> Bool = { _ in true }
    ) async throws(RBDError) {
        let bytes = Array(prefix.utf8)
        try await forEachPart(name, progress) { part throws(RBDError) in
            try await forEachObject(prefix: prefix, in: part, name, lease) { object throws(RBDError) in
                guard let number = ImageNaming.number(of: object, prefix: bytes), isWanted(number) else { return }
                try await store.removeObject(object, name, in: SnapshotScope(context: context))
            }
        }
    }

    /// The hash ranges in which the pool is listed.
    func parts(_ name: Name) async throws(RBDError) -> [ClosedRange<UInt32>] {
        do { return try await store.pool.parts() } catch { throw RBDError(error, store.displayName(name)) }
    }

    /// Processes all parts of the pool, several in parallel. While PGs are being split or merged, some objects may be
    /// processed twice.
    func forEachPart(
        _ name: Name, _ progress: Progress?,
        _ body: @escaping @Sendable (ClosedRange<UInt32>) async throws(RBDError) -> Void
    ) async throws(RBDError) {
        let parts = try await parts(name)
        _ = try await parts.concurrentMap(progress: { progress?(UInt64($0), UInt64(parts.count) + 1) }, body)
    }

    /// Processes the data objects in a part of the pool that are selected, and keeps the lease if there is one.
    func forEachObject(
        prefix: String, in span: ClosedRange<UInt32>, _ name: Name, _ lease: ChangeLease?,
        _ selection: Selection = .existing(at: .head), _ body: (ObjectName) async throws(RBDError) -> Void
    ) async throws(RBDError) {
        try await forEachListing(prefix: prefix + ".", in: span, name, lease, selection) {
            names throws(RBDError) in
            for object in names {
                try await lease?.renewIfDue()
                try await body(object)
            }
        }
    }

    /// Like `forEachObject`, with one page of the listing at a time.
    func forEachListing(
        prefix: String, in span: ClosedRange<UInt32>, _ name: Name, _ lease: ChangeLease? = nil,
        _ selection: Selection = .existing(at: .head),
        _ body: ([ObjectName]) async throws(RBDError) -> Void
    ) async throws(RBDError) {
        var next: ListingPosition? = ListingPosition(span.lowerBound)
        while let position = next, span.contains(position.reversedHash) {
            let part: ObjectListing
            try await lease?.renewIfDue()
            do throws(RADOSError) {
                part =
                    switch selection {
                    case .existing(let snap): try await store.pool.list(from: position, prefix: Bytes(prefix), at: snap)
                    case .changed(let snaps):
                        try await store.pool.list(from: position, prefix: Bytes(prefix), changedSince: snaps)
                    }
            } catch {
                throw RBDError(error, store.displayName(name))
            }
            try await body(part.names)
            next = part.next
        }
    }

    /// Removes all data of an image. If its pool does not exist any more, the data is gone already.
    func removeData(of header: ImageHeader, _ name: Name, _ progress: Progress?) async throws(RBDError) {
        guard let data = try await store.usingDataPoolIfItExists(header, name) else { return }
        try await DataObjects(data).removeDataObjects(prefix: header.objectPrefix, name, nil, progress)
    }
}
