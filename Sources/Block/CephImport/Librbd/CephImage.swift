import Glibc
import RBD
import Wire

/// An open image of Ceph, or a snapshot of it. It closes with its last reference.
final class CephImage: @unchecked Sendable {
    typealias Handle = CephLibrary.Handle
    typealias Text = CephLibrary.Text
    typealias Out = CephLibrary.Out

    let label: String
    let pool: CephPool
    let handle: Handle
    var library: CephLibrary { pool.cluster.library }

    private static let exclusiveLockMode: Int32 = 0
    /// Machines need not freeze their file systems for a snapshot that nobody uses.
    private static let skipsQuiesce: UInt32 = 1

    /// Only a writable image has a watch, and can take the lock.
    static func open(
        _ id: String, named name: Name, in pool: CephPool, at snap: UInt64? = nil, isWritable: Bool = false
    )
        async throws -> CephImage
    {
        try await CephLibrary.onOwnThread {
            let image = try CephImage(id, "'\(pool.place)/\(ImageSpec.displayName(name))'", pool, isWritable)
            guard let snap else { return image }
            let select = image.library.function("rbd_snap_set_by_id", (@convention(c) (Handle, UInt64) -> Int32).self)
            try CephLibrary.check(select(image.handle, snap), "cannot open snapshot \(snap) of \(image.label)")
            return image
        }
    }

    private init(_ id: String, _ label: String, _ pool: CephPool, _ isWritable: Bool) throws(RBDError) {
        var opened: Handle?
        let open = pool.cluster.library.function(
            isWritable ? "rbd_open_by_id" : "rbd_open_by_id_read_only",
            (@convention(c) (Handle, Text, Out, Text?) -> Int32).self)
        try CephLibrary.check(open(pool.handle, id, &opened, nil), "cannot open \(label)")
        guard let opened else { preconditionFailure("librbd has no image") }
        (self.label, self.pool, handle) = (label, pool, opened)
    }

    deinit { library.release("rbd_close", handle) }

    // MARK: Data

    func read(_ range: Range<UInt64>) async throws -> Bytes {
        try await CephLibrary.onOwnThread { [self] in
            let read = library.function("rbd_read", (@convention(c) (Handle, UInt64, Int, Out?) -> Int).self)
            var result = 0
            let data = Bytes(count: range.count) {
                result = read(handle, range.lowerBound, range.count, $0.baseAddress)
            }
            try CephLibrary.check(result >= 0 && result < range.count ? -Int(EIO) : result, "cannot read \(label)")
            return data
        }
    }

    /// What has changed since a snapshot, or what has data.
    func changes(since base: Name?, in window: Range<UInt64>, withParent: Bool) async throws -> RangeSet<UInt64> {
        typealias Callback = @convention(c) (UInt64, Int, Int32, Out?) -> Int32
        typealias Iterate = @convention(c) (Handle, Text?, UInt64, UInt64, UInt8, UInt8, Callback, Out?) -> Int32
        return try await CephLibrary.onOwnThread { [self] in
            var found: [Range<UInt64>] = []
            let (iterate, name) = (
                library.function("rbd_diff_iterate2", Iterate.self), base.map { strdup($0.text) } ?? nil
            )
            defer { free(name) }
            let add: Callback = { offset, length, _, list in
                list?.assumingMemoryBound(to: [Range<UInt64>].self).pointee.append(offset..<offset + UInt64(length))
                return 0
            }
            // By whole objects, librbd would trust the object map.
            let result = withUnsafeMutablePointer(to: &found) {
                iterate(handle, name, window.lowerBound, UInt64(window.count), withParent ? 1 : 0, 0, add, $0)
            }
            try CephLibrary.check(result, "cannot list the changes of \(label)")
            return RangeSet(found).intersection(RangeSet(window))
        }
    }

    // MARK: Changes

    func createSnapshot(_ name: Name) async throws {
        typealias Progress = @convention(c) (UInt64, UInt64, Out?) -> Int32
        try await CephLibrary.onOwnThread { [self] in
            let create = library.function(
                "rbd_snap_create2", (@convention(c) (Handle, Text, UInt32, Progress, Out?) -> Int32).self)
            let result = create(handle, name.text, Self.skipsQuiesce, { _, _, _ in 0 }, nil)
            guard result != -EDQUOT else {
                throw RBDError(
                    errno: EDQUOT, "Ceph's image \(label) has no room for a snapshot: raise its 'rbd snap limit'")
            }
            try CephLibrary.check(result, "cannot take a snapshot of \(label)")
        }
    }

    func removeSnapshot(_ name: Name) async throws {
        try await CephLibrary.onOwnThread { [self] in
            let remove = library.function("rbd_snap_remove", (@convention(c) (Handle, Text) -> Int32).self)
            try CephLibrary.check(remove(handle, name.text), "cannot remove snapshot '\(name)' of \(label)")
        }
    }

    /// Takes the exclusive lock, and gives it to nobody until the image closes.
    func lock() async throws {
        try await CephLibrary.onOwnThread { [self] in
            let acquire = library.function("rbd_lock_acquire", (@convention(c) (Handle, Int32) -> Int32).self)
            try CephLibrary.check(acquire(handle, Self.exclusiveLockMode), "cannot lock \(label)")
        }
    }

    /// Throws EBUSY if another client has the image open.
    func requireUnused() async throws {
        let users = try await CephLibrary.onOwnThread { [self] in
            var count = 0
            let list = library.function("rbd_watchers_list", (@convention(c) (Handle, Out, Out) -> Int32).self)
            var words = try CephLibrary.words("cannot list the users of \(label)") { buffer, bytes in
                count = bytes / 24
                return list(handle, buffer, &count)
            }
            defer {
                library.function("rbd_watchers_list_cleanup", (@convention(c) (Out, Int) -> Void).self)(&words, count)
            }
            return (0..<count).filter { words[3 * $0 + 1] != pool.cluster.instance }.map {
                CephLibrary.text(at: words[3 * $0])
            }
        }
        guard let user = users.first else { return }
        throw RBDError(
            errno: EBUSY, "Ceph's image \(label) is in use by \(user): stop its machine, or wait 30 s if it has crashed"
        )
    }
}
