import Protocol
import RADOS
import Wire

extension Images {
    /// The locks of an image. The first is that of its owner.
    public func locks(of name: Name) async throws(RBDError) -> [ImageLock] {
        try await ImageLocks(self).locks(of: name)
    }

    /// Takes an advisory lock. If the image has `exclusive-lock`, the advisory lock blocks writes by Ceph clients, but
    /// not by Nacre clients. Holders that give the same tag share the lock. Throws EBUSY with the writer's name if a
    /// client writes to the image, because a lock promises exclusive access.
    public func addLock(_ id: Name, sharing tag: Name?, on name: Name) async throws(RBDError) {
        try await ImageLocks(self).addLock(id, sharing: tag, on: name)
    }

    /// Breaks a lock. When this returns, the holder can no longer write to the image, unless the holder is
    /// unresponsive. Clients that the holder had displaced may take the image over again, except for devices.
    public func removeLock(_ id: Name, of client: UInt64, on name: Name) async throws(RBDError) {
        try await ImageLocks(self).removeLock(id, of: client, on: name)
    }
}
