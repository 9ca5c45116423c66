import Protocol
import RADOS
import Tasks
import Wire

extension Images {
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
                try await removeObject(object, name, in: SnapshotScope(context: context))
            }
        }
    }

    /// Processes all parts of the pool, several in parallel. While PGs are being split or merged, some objects may be
    /// processed twice.
    func forEachPart(
        _ name: Name, _ progress: Progress?,
        _ body: @escaping @Sendable (ClosedRange<UInt32>) async throws(RBDError) -> Void
    ) async throws(RBDError) {
        let parts: [ClosedRange<UInt32>]
        do { parts = try await pool.parts() } catch { throw RBDError(error, displayName(name)) }
        _ = try await parts.concurrentMap(progress: { progress?(UInt64($0), UInt64(parts.count) + 1) }, body)
    }

    /// Processes the data objects in a part of the pool that exist at `snap`, and keeps the lease if there is one.
    func forEachObject(
        prefix: String, in span: ClosedRange<UInt32>, _ name: Name, _ lease: ChangeLease?, at snap: SnapID = .head,
        _ body: (ObjectName) async throws(RBDError) -> Void
    ) async throws(RBDError) {
        try await forEachListing(prefix: prefix + ".", in: span, name, lease, at: snap) { names throws(RBDError) in
            for object in names {
                if let lease { try await renewIfDue(lease, name) }
                try await body(object)
            }
        }
    }

    /// Like `forEachObject`, with one page of the listing at a time.
    func forEachListing(
        prefix: String, in span: ClosedRange<UInt32>, _ name: Name, _ lease: ChangeLease? = nil,
        at snap: SnapID = .head,
        _ body: ([ObjectName]) async throws(RBDError) -> Void
    ) async throws(RBDError) {
        var next: ListingPosition? = ListingPosition(span.lowerBound)
        while let position = next, span.contains(position.reversedHash) {
            let part: ObjectListing
            if let lease { try await renewIfDue(lease, name) }
            do { part = try await pool.list(from: position, prefix: Bytes(prefix), at: snap) } catch {
                throw RBDError(error, displayName(name))
            }
            try await body(part.names)
            next = part.next
        }
    }
}
