import Protocol
import RADOS
import Wire

/// Commands that change the contents of an image do not take it from its users, because a virtual machine that lost its
/// disk to a command would fail.
extension ImageClients {
    /// Throws EBUSY with the client's name if a client has the image open for writing, or was disconnected and might
    /// reconnect. Ignores the watch `own`, and the client for which `user` opens the image.
    func requireNoUsers(of info: ImageInfo, but own: UInt64, for user: ImageUser) async throws(RBDError) {
        try await dropDeadClients(of: info, but: own)
        let watchers = try await openHandles(of: info).compactMap(\.watcher).filter {
            // The clients of a killed gateway reconnect after it restarts.
            $0.cookie != own && (user.seat.isEmpty || !user.hasEnded($0.name))
        }
        if let user = try await liveWatchers(watchers, ofHeader: info.id, info.name).first {
            throw RBDError(
                errno: Errno.busy,
                "image '\(store.displayName(info.name))' is in use by \(await describeWatchers([user], ofHeader: info.id, info.name)), whose writes would "
                    + "fail: close it there first")
        }
        guard let owner = info.header.owner, owner.leftAt != 0, owner.seat != user.seat || user.seat.isEmpty else {
            return
        }
        let now = UInt64(store.now().seconds)
        guard now < owner.leftAt + OwnershipLimits.returnSeconds else { return }
        throw RBDError(
            errno: Errno.busy,
            "image '\(store.displayName(info.name))' belongs to \(ImageSpec.displayName(owner.name)), which lost its connection "
                + "\(now - min(now, owner.leftAt)) seconds ago and may come back: wait until "
                + "\(OwnershipLimits.returnSeconds / 60) minutes have passed, or break its lock with 'rbd lock rm'")
    }
}
