import Protocol
import RADOS
import Storage
import Wire

/// Registers a session in the header of the image that it opens, and removes it again.
package struct SessionRegistry: Sendable {
    private let store: ImageStore

    package init(_ store: ImageStore) { self.store = store }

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
        let (found, _) = try await store.info(name, at: snapshot)
        let client: UInt64
        do { client = try await store.pool.client() } catch { throw RBDError(error, store.displayName(name)) }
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
            guard try await store.performGuarded(steps, on: ImageNaming.header(found.id), name) else {
                throw .notFound(store.displayName(name))
            }
            // The image may have been resized or snapshotted in between. From now on, watch renewals detect such
            // changes.
            var (info, there) = try await store.info(name, at: snapshot)
            guard info.id == found.id else {
                await unwatch(found, cookie: cookie, atSnapshot: snapshot != nil)
                return try await watch(name, at: snapshot, cookie: cookie, as: handleRecord)
            }
            info.layers = try await store.layers(from: there == nil ? info.header.parent : there?.parent, name)
            if case .mirrorWorker(let worker) = store.actor { info.mirrorWorker = worker }
            // If this fails, the next client that opens the image does it.
            if snapshot == nil { try? await ImageClients(store).evictExcessStaleHandles(of: info, by: client) }
            return (info, there)
        } catch {
            await unwatch(found, cookie: cookie, atSnapshot: snapshot != nil)
            throw error
        }
    }

    func unwatch(_ info: ImageInfo, cookie: UInt64, atSnapshot: Bool) async {
        _ = try? await store.pool.perform(
            Self.unwatchSteps(cookie: cookie, atSnapshot: atSnapshot), on: info.headerObject)
    }

    /// The operations that remove a watch and its open-handle record. The record is skipped for a snapshot reader,
    /// which has none and might lack the right to remove keys.
    static func unwatchSteps(cookie: UInt64, atSnapshot: Bool) -> [ObjectOperation] {
        [.assertExists, .unwatch(cookie: cookie)]
            + (atSnapshot ? [] : [.removeOmap(keys: [ImageNaming.openHandleKey(cookie)])])
    }

    /// The record of a blocklisted session, if it may continue as a new instance.
    package func reopeningRecord(of cookie: UInt64, in info: ImageInfo) async throws(RBDError) -> OpenHandleRecord? {
        let key = ImageNaming.openHandleKey(cookie)
        let records = try await store.entries(
            of: info.headerObject, prefix: key, "image '\(store.displayName(info.name))'"
        ) {
            entry throws(WireError) in try OpenHandleRecord(decoding: entry.value)
        }
        return records.first { $0.mayReopen }
    }

    /// Replaces the blocklisted client instance with the new one in the header, and returns the resulting owner. All
    /// requests of the old instance must have completed.
    package func replaceInstance(
        _ old: UInt64, by entry: ImageOwner, in info: ImageInfo
    ) async throws(RBDError) -> ImageOwner? {
        let header = info.headerObject
        if let owner = info.header.owner, owner.client == old {
            let steps: [ObjectOperation] = .swap(ImageNaming.owner, from: owner.encoded, to: entry.encoded)
            // Notify the other sessions, because a session that does not know the current owner is not allowed to take
            // the image over.
            if try await store.performGuarded(steps, on: header, info.name) {
                try await ImageClients(store).notifyHeaderChanged(of: info)
            }
        }
        guard let now = try await store.header(of: info.id, info.name) else {
            throw .notFound(store.displayName(info.name))
        }
        _ = try? await store.performGuarded(
            [.assertExists, .removeOmap(keys: [ImageNaming.openHandleKey(old)])], on: header, info.name)
        return now.owner
    }
}
