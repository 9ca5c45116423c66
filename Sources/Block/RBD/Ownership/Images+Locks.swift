import Protocol
import RADOS
import Wire

extension Images {
    /// The locks of an image. The first is that of its owner.
    public func locks(of name: Name) async throws(RBDError) -> [ImageLock] {
        try await ImageLocks(self).locks(of: name)
    }

    /// Takes an advisory lock. With `exclusive-lock`, Ceph's clients cannot write while it exists; ours can. With a
    /// tag, it is shared with those that give the same tag. Throws EBUSY, naming the client that changes the image,
    /// because a lock promises exclusive access.
    public func addLock(_ id: Name, sharing tag: Name?, on name: Name) async throws(RBDError) {
        try await ImageLocks(self).addLock(id, sharing: tag, on: name)
    }

    /// Takes a lock away from its holder. If the holder was changing the image, it cannot do so any more when this
    /// returns, unless it is unresponsive. Clients that had lost the image to it may take it over again,
    /// except for devices.
    public func removeLock(_ id: Name, of client: UInt64, on name: Name) async throws(RBDError) {
        try await ImageLocks(self).removeLock(id, of: client, on: name)
    }
}
