import Protocol
import RADOS
import Wire

/// Gives a copy or an export a temporary snapshot to read from, and removes it afterwards, even after cancellation.
struct ConsistentView: Sendable {
    private let store: ImageStore

    init(_ store: ImageStore) { self.store = store }

    /// Calls `body` with the name of a temporary snapshot, or with nil if none can be taken.
    func withTemporarySnapshot<Result>(
        _ name: Name, in radosPool: RADOSPool, report: (String) -> Void, _ body: (Name?) async throws -> Result
    ) async throws -> Result {
        let info = try await store.info(name)
        // Only the mirror writes to a non-primary image. A copy is consistent only at its base snapshot.
        if let mirror = info.header.mirror, mirror.role != .primary {
            return try await body(mirror.isCopy ? mirror.base : nil)
        }
        let watch: ObjectWatch
        do { watch = try await radosPool.watch(info.headerObject) { $0.nonOwnerReply } } catch {
            guard mayCopyWithoutSnapshot(error.errno) else { throw RBDError(error, store.displayName(name)) }
            try await warnOfWriters(report, info, error.description)
            return try await body(nil)
        }
        do {
            let result = try await withSnapshot(info, watch, report, body)
            await watch.close()
            return result
        } catch {
            await watch.close()
            throw error
        }
    }

    private func withSnapshot<Result>(
        _ info: ImageInfo, _ watch: ObjectWatch, _ report: (String) -> Void, _ body: (Name?) async throws -> Result
    ) async throws -> Result {
        let name = ImageSnapshot.nameOfCopy(watch.cookie)
        do throws(RBDError) {
            try await ImageSnapshots(store).removeStaleCopySnapshots(of: info)
            try await ImageSnapshots(store.pinned(to: info)).makeSnapshot(name, of: info.name)
        } catch {
            guard mayCopyWithoutSnapshot(error.errno) else { throw error }
            try await warnOfWriters(report, info, error.description)
            return try await body(nil)
        }
        // This also runs when this task was cancelled.
        let cleanUp: @Sendable () async -> Void = {
            guard let now = try? await store.info(withID: info.id, info.name),
                let made = now.header.snapshots.first(where: { $0.name == name })
            else { return }
            try? await ImageSnapshots(store).removeSnapshot(made, of: now)
        }
        do {
            let result = try await body(name)
            await Task { await cleanUp() }.value
            return result
        } catch {
            await Task { await cleanUp() }.value
            throw error
        }
    }

    /// Whether the live image can be copied after the snapshot failed with this error. That is so if the client lacks
    /// the permission for snapshots, there is no space, or another client prevents the snapshot.
    private func mayCopyWithoutSnapshot(_ errno: Int32) -> Bool {
        [
            Errno.notPermitted, Errno.accessDenied, Errno.noSpace, Errno.quota, Errno.busy, Errno.timedOut,
            Errno.notSupported,
        ].contains(errno)
    }

    private func warnOfWriters(_ report: (String) -> Void, _ info: ImageInfo, _ why: String) async throws(RBDError) {
        let users = try await ImageClients(store).openHandles(of: info).compactMap(\.watcher)
        guard let user = users.first else { return }
        report(
            "image '\(store.displayName(info.name))' is copied while "
                + "\(await ImageClients(store).describeWatchers([user], ofHeader: info.id, info.name)) may write to it, so the copy may "
                + "be inconsistent: no snapshot could be made for it (\(why))")
    }
}
