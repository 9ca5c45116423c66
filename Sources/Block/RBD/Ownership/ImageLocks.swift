import Protocol
import RADOS
import Wire

/// Lists, takes and breaks the locks that `rbd lock` shows: the owner's exclusive lock, and advisory locks.
struct ImageLocks: Sendable {
    private let store: ImageStore
    private var clients: ImageClients { ImageClients(store) }

    init(_ store: ImageStore) { self.store = store }

    /// The name of RBD's locks on images.
    private static let lockName: Name = "rbd_lock"

    private static func lockID(of owner: ImageOwner) -> String { "auto \(owner.client)" }

    /// The locks of an image.
    func locks(of name: Name) async throws(RBDError) -> [ImageLock] {
        let info = try await store.info(name)
        var locks: [ImageLock] = []
        if let owner = info.header.owner, info.header.hasExclusiveLock {
            locks.append(
                ImageLock(
                    id: Self.lockID(of: owner), client: owner.client, address: owner.name,
                    tag: owner.isShared ? "auto" : nil))
        }
        let state = try await store.query(
            [ObjectLock.information(of: Self.lockName)], on: info.headerObject, name, "its locks"
        ) { try ObjectLock.State(decoding: $0.first ?? .empty) }
        for holder in state.holders {
            locks.append(
                ImageLock(
                    id: holder.cookie.text, client: holder.client, address: holder.name,
                    tag: state.kind == .shared ? state.tag : nil))
        }
        return locks
    }

    /// Takes an advisory lock.
    func addLock(_ id: Name, sharing tag: Name?, on name: Name) async throws(RBDError) {
        let info = try await store.info(name)
        if let owner = info.header.owner, info.header.hasExclusiveLock {
            let writers = try await clients.openHandles(of: info).filter {
                $0.mayHaveWritten && (owner.isShared || $0.client == owner.client)
            }.compactMap(\.watcher)
            if let writer = try await clients.liveWatchers(writers, ofHeader: info.id, name).first {
                throw RBDError(
                    errno: Errno.busy,
                    "image '\(store.displayName(name))' is being written by \(await clients.describeWatchers([writer], ofHeader: info.id, name)), which has its "
                        + "lock: see 'rbd lock ls'")
            }
        }
        var request = ObjectLock.Request(Self.lockName, tag == nil ? .exclusive : .shared, cookie: id)
        request.tag = tag ?? ""
        let steps: [ObjectOperation] = [
            .tryWhenFull, .compareOmap(key: ImageNaming.owner, expected: info.header.owner?.encoded),
            ObjectLock.take(request),
        ]
        do { try await store.pool.perform(steps, on: info.headerObject) } catch {
            // A client has just started to write.
            if error.isAnswer, error.errno == Errno.canceled { throw .contended(store.displayName(name)) }
            guard error.isAnswer, [Errno.busy, Errno.exists].contains(error.errno) else {
                throw RBDError(error, store.displayName(name))
            }
            throw RBDError(
                errno: error.errno,
                "image '\(store.displayName(name))' is locked already\(tag == nil ? "" : ", or with another tag"): see 'rbd lock ls'"
            )
        }
    }

    /// Takes a lock away from its holder.
    func removeLock(_ id: Name, of client: UInt64, on name: Name) async throws(RBDError) {
        let info = try await store.info(name)
        let header = info.headerObject
        if let owner = info.header.owner, Self.lockID(of: owner) == id.text, owner.client == client {
            let steps: [ObjectOperation] = [
                .assertExists, .compareOmap(key: ImageNaming.owner, expected: owner.encoded),
                .removeOmap(keys: [ImageNaming.owner, ImageNaming.lock, ImageNaming.lastDevice]),
                .removeOmapRange(from: ImageNaming.displacedPrefix, to: ImageNaming.displacedEnd),
            ]
            // A Ceph client would otherwise keep writing.
            if owner.isOfCeph {
                do { try await store.pool.blocklist(client, seconds: ImageLimits.exclusionSeconds) } catch {
                    throw RBDError(error, store.displayName(name))
                }
            }
            try await store.performUncontended(steps, on: header, name)
            _ = try await clients.notifyHeaderChanged(of: info)
            return
        }
        do {
            try await store.pool.perform(
                [.tryWhenFull, ObjectLock.breakLock(Self.lockName, client: client, cookie: id)], on: header)
        } catch {
            guard error.isAnswer, error.errno == Errno.noEntry else { throw RBDError(error, store.displayName(name)) }
            throw RBDError(
                errno: Errno.noEntry, "image '\(store.displayName(name))' has no such lock: see 'rbd lock ls'")
        }
    }
}

/// A lock on an image: either the owner's exclusive lock, or an advisory lock taken by a command.
public struct ImageLock: Hashable, Sendable {
    /// The lock id: `auto NUMBER` for the owning session.
    public var id: String
    /// The client instance that holds the lock.
    public var client: UInt64
    /// The name of that client.
    public var address: String
    /// The tag that all holders of a shared lock have given; nil for an exclusive lock.
    public var tag: Name?
}
