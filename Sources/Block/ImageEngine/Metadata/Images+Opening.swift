import Protocol
import RADOS
import Storage
import Wire

/// How a client registers in the header of an image that it opens.
extension Images {
    /// The image that can be opened under this name now, and its snapshot if one is named. Throws ENOENT when either
    /// does not exist, EBUSY while the image is being rolled back or imported, and EROFS for the copy of a mirror.
    public func info(_ name: Name, at snapshot: Name?) async throws(RBDError) -> (ImageInfo, ImageSnapshot?) {
        let info = try await info(name)
        try require(snapshot == nil ? .open : .openSnapshot, on: info)
        guard let snapshot else { return (info, nil) }
        let there = info.header.snapshots.first { $0.name == snapshot && !$0.isBeingRemoved }
        if let there { return (info, there) }
        throw RBDError(
            errno: Errno.noEntry, "snapshot '\(displayName(name))@\(ImageSpec.displayName(snapshot))' does not exist")
    }

    /// Registers a watch on the image's header under `cookie`, and returns the state of the image after that.
    ///
    /// The watch request also checks that the header has no removal or rollback mark. Conversely, the requests that set
    /// these marks check that there are no watches.
    ///
    /// The watch request also records this client as a possible writer. A failed open removes both the watch and the
    /// record. A leftover watch would prevent the image's removal until the watch expires. A leftover record would make
    /// a rollback blocklist this client.
    package func watch(
        _ name: Name, at snapshot: Name? = nil, cookie: UInt64, as handleRecord: Bytes? = nil
    ) async throws(RBDError) -> (ImageInfo, ImageSnapshot?) {
        let (found, _) = try await info(name, at: snapshot)
        let client: UInt64
        do { client = try await pool.client() } catch { throw RBDError(error, displayName(name)) }
        var steps: [ObjectOperation] = [
            .assertExists, .compareOmap(key: ImageNaming.removing, expected: nil),
            .compareOmap(key: ImageNaming.rollingBack, expected: nil), found.header.trashGuard,
            .watch(cookie: cookie, timeoutMilliseconds: ImageLimits.watchTimeoutMilliseconds),
        ]
        // Snapshots are not written to.
        if snapshot == nil {
            steps.append(
                .setOmap(entries: [
                    KeyValue(ImageNaming.openHandleKey(cookie), handleRecord ?? ImageNaming.number(client))
                ])
            )
        }
        do throws(RBDError) {
            // A request that got no reply may still execute. The request that undoes it is ordered after it.
            guard try await performGuarded(steps, on: ImageNaming.header(found.id), name) else {
                throw .notFound(displayName(name))
            }
            // The image may have been resized or snapshotted in between. From now on, watch renewals detect such
            // changes.
            var (info, there) = try await info(name, at: snapshot)
            guard info.id == found.id else {
                await unwatch(found, cookie: cookie, atSnapshot: snapshot != nil)
                return try await watch(name, at: snapshot, cookie: cookie, as: handleRecord)
            }
            info.layers = try await layers(from: there == nil ? info.header.parent : there?.parent, name)
            if case .mirrorWorker(let worker) = actor { info.mirrorWorker = worker }
            // If this fails, the next client that opens the image does it.
            if snapshot == nil { try? await evictExcessStaleHandles(of: info, by: client) }
            return (info, there)
        } catch {
            await unwatch(found, cookie: cookie, atSnapshot: snapshot != nil)
            throw error
        }
    }

    func unwatch(_ info: ImageInfo, cookie: UInt64, atSnapshot: Bool) async {
        _ = try? await pool.perform(
            Self.unwatchSteps(cookie: cookie, atSnapshot: atSnapshot), on: ImageNaming.header(info.id))
    }

    /// The operations that remove a watch and its open-handle record. The record is skipped for a snapshot reader,
    /// which has none and might lack the right to remove keys.
    static func unwatchSteps(cookie: UInt64, atSnapshot: Bool) -> [ObjectOperation] {
        [.assertExists, .unwatch(cookie: cookie)]
            + (atSnapshot ? [] : [.removeOmap(keys: [ImageNaming.openHandleKey(cookie)])])
    }
}
