import Protocol
import RADOS
import Storage
import Wire

/// A data object of an image, as an OSD sees it before it executes a request of a Ceph client.
///
/// Ceph clients assume that an object exists in a snapshot if it exists in the image, or if the image no longer
/// inherits that range from the parent. That holds with `deep-flatten`. Without that feature, an earlier release might
/// have written, flattened or shrunk the image while its snapshots continued to read from the parent.
package struct ImageObject: Sendable {
    private let store: ImageStore
    private let id: String
    private let header: ImageHeader
    private let number: UInt64

    /// Nil unless the object really belongs to the image in this pool. Any client can give an object in its own pool
    /// such a name.
    package init?(
        _ name: Bytes, number: UInt64, in pool: PoolID, ofImage id: String, _ store: ImageStore
    ) async throws(RBDError) {
        guard let header = try await store.header(of: id, Name(id)) else { return nil }
        (self.store, self.id, self.header, self.number) = (store, id, header, number)
        guard header.dataPool ?? store.poolID == pool, object.bytes == name.array else { return nil }
    }

    private var object: ObjectName { ImageNaming.dataObject(prefix: Array(header.objectPrefix.utf8), number: number) }
    private var name: Name { Name(id) }

    /// See `ImageLayout.copyUpContext`.
    package var copyUpContext: SnapContext { header.copyUpContext(of: number) }

    // MARK: Rollback

    /// Sets the image's parent to the snapshot's parent, if this object would otherwise have the wrong contents after a
    /// rollback. Nacre clients that have the image open then fail, as after any rollback.
    package func restoreParent(of snap: SnapID) async throws(RBDError) {
        guard let snapshot = header.snapshots.first(where: { $0.id == snap }),
            try await inheritsDifferently(at: snapshot)
        else {
            return
        }
        let steps: [ObjectOperation] = [
            .assertExists, .compareOmap(key: ImageNaming.parent, expected: header.parent?.encoded),
            .compareOmap(key: ImageNaming.snapshotKey(snap), expected: snapshot.encoded),
            .removeOmap(keys: [ImageNaming.parent, ImageNaming.flattened]),
            .setOmap(
                entries: [KeyValue(ImageNaming.lastRollback, ImageNaming.number(store.randomID()))]
                    + (snapshot.parent.map { [KeyValue(ImageNaming.parent, $0.encoded)] } ?? [])),
        ]
        guard try await store.performGuarded(steps, on: ImageNaming.header(id), name) else {
            throw RBDError(errno: Errno.tryAgain, "image '\(store.displayName(name))' has changed meanwhile")
        }
        // A failure leaves a stale entry in the parent, which Nacre's commands remove.
        try? await ImageClones(store).detachFromParent(header.parents, id, name)
    }

    /// True if the snapshot lacks the object, and either the snapshot or the image, but not both, inherits parent data
    /// there.
    private func inheritsDifferently(at snapshot: ImageSnapshot) async throws(RBDError) -> Bool {
        let (then, now) = (overlap(of: snapshot.parent), overlap(of: header.parent))
        guard then != now else { return false }
        let isThere = try await store.usingDataPool(header, name).performGuarded(
            [.assertExists], on: object, name, in: SnapshotScope(snap: snapshot.id))
        guard !isThere else { return false }
        return try await hasData(snapshot.parent ?? header.parent, in: min(then, now)..<max(then, now))
    }

    // MARK: Versions

    /// True if the image or an ancestor is a block-level clone. The object versions of such a clone do not record which
    /// ranges are inherited. librbd ignores an error from an ancestor, so the request on the image itself must fail.
    package func hasBlockLevelLayer() async throws(RBDError) -> Bool {
        guard header.hasWholeObjects else { return true }
        for parent in Set(
            ([header.parent] + header.snapshots.map(\.parent)).compactMap { $0?.truncated(to: ByteCount(0)) })
        {
            do throws(RBDError) {
                if try await store.ancestors(from: parent, name).contains(where: { !$0.header.hasWholeObjects }) {
                    return true
                }
            } catch {
                // A flatten may have released this parent meanwhile.
                guard error.errno == Errno.noEntry else { throw error }
            }
        }
        return false
    }

    /// False if no object of the image has a gap, now or later.
    package var imageMayHaveGaps: Bool {
        !header.flattensDeeply && (header.parent != nil || header.snapshots.contains { $0.parent != nil })
    }

    /// True if the object exists in some version, but is absent in the image or a snapshot, which reads parent data
    /// instead.
    package func isInheritedInSomeVersions() async throws(RBDError) -> Bool {
        guard let versions = try await versions() else { return false }
        let kept = Set(versions.clones.lazy.flatMap(\.snaps))
        let missing = header.snapshots.filter { snapshot in
            !snapshot.isBeingRemoved && !kept.contains(snapshot.id)
                && (versions.headSize == nil || snapshot.id <= versions.sequence)
        }
        let parents = missing.map(\.parent) + (versions.headSize == nil ? [header.parent] : [])
        guard let widest = parents.max(by: { overlap(of: $0) < overlap(of: $1) }) else { return false }
        return try await hasData(widest, in: 0..<overlap(of: widest))
    }

    private func versions() async throws(RBDError) -> ObjectSnapshots? {
        let pool = try await store.usingDataPool(header, name).pool
        let output: Bytes
        do { output = try await pool.perform([.listSnaps], on: object).first ?? .empty } catch {
            guard error.isAnswer, error.errno == Errno.noEntry else { throw RBDError(error, store.displayName(name)) }
            return nil
        }
        var reader = ByteReader(output)
        do { return try ObjectSnapshots(from: &reader) } catch {
            throw RBDError(errno: Errno.inputOutput, "the versions of \(object) cannot be read: \(error)")
        }
    }

    // MARK: The parent

    /// How many bytes of the object lie within the overlap.
    private func overlap(of parent: ImageParent?) -> UInt64 {
        header.layout.bytes(of: number, before: parent?.overlap.rawValue ?? 0)
    }

    private func hasData(_ parent: ImageParent?, in bytes: Range<UInt64>) async throws(RBDError) -> Bool {
        guard !bytes.isEmpty else { return false }
        let layers = try await store.layers(from: parent, name)
        do throws(RADOSError) {
            let reader = try await store.reader(of: layers)
            for range in header.layout.ranges(of: bytes, in: number) {
                if try await reader.read(range).contains(where: { !$0.data.isAllZero }) { return true }
            }
            return false
        } catch { throw RBDError(error, store.displayName(name)) }
    }
}
