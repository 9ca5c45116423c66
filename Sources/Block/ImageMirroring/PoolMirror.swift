import Protocol
import RADOS
import RBD
import Sites
import Wire

/// The mirror of a pool or namespace, as one command or one job of the service sees it.
///
/// Every change is a sequence of guarded requests, and can be repeated after a crash at any point.
package struct PoolMirror: Sendable {
    let sites: any MirrorSites
    let local: any MirrorSite
    private var actor = ImageActor.user
    private var pin: ImageInfo?

    package init(_ sites: any MirrorSites) { (self.sites, local) = (sites, sites.local()) }

    /// Returns this mirror with a different actor for access to the local images.
    func acting(as actor: ImageActor) -> PoolMirror {
        var mirror = self
        mirror.actor = actor
        return mirror
    }

    /// See `ImageStore.pinned(to:)`.
    package func pinned(to info: ImageInfo) -> PoolMirror {
        var mirror = self
        mirror.pin = info
        return mirror
    }

    package var store: ImageStore { (pin.map(local.store.pinned) ?? local.store).acting(as: actor) }
    package var directory: MirrorDirectory { MirrorDirectory(store) }
    package var network: any SiteNetwork { sites.network }

    func mailbox(_ image: MirroredImage) -> StatusMailbox {
        StatusMailbox(of: image.mirror.globalID, in: image.store)
    }

    /// The mirrored images, by name.
    package func mirroredImages() async throws(RBDError) -> [MirroredImage] {
        let (ids, store) = (try await directory.entries().keys.sorted { $0.description < $1.description }, store)
        let found = try await ids.concurrentMap { id async throws(RBDError) in
            try await ListedImage(id, in: store).image
        }
        return found.compactMap(\.self).sorted { $0.info.name < $1.info.name }
    }

    /// Throws EINVAL if mirroring is disabled here.
    @discardableResult
    package func requireMode() async throws(RBDError) -> MirrorMode {
        guard let mode = try await directory.mode() else {
            throw .invalid(
                "'\(store.pool.name)' is not mirrored: run 'rbd mirror pool enable \(store.pool.name) image' first")
        }
        return mode
    }

    /// The pool's mirror configuration, including its keys, and its peer. Throws ENOTCONN without a peer.
    func pairedLink() async throws(RBDError) -> (link: MirrorLink, peer: SiteToken) {
        guard let link = try await network.link(), let peer = link.peer else {
            throw RBDError(
                errno: Errno.notConnected,
                "'\(store.pool.name)' has no peer: see 'rbd mirror pool peer bootstrap'")
        }
        return (link, peer)
    }

    func newID() -> UniqueID { UniqueID(high: store.randomID(), low: store.randomID()) }

    func newRoundName() -> Name {
        ImageSnapshot.name(
            for: .mirror, token: ImageNaming.hexadecimal(store.randomID()) + ImageNaming.hexadecimal(store.randomID())
        )
    }

    /// Waits. Throws if the task is cancelled, because that ends the wait early.
    func wait(_ time: Duration) async throws(RBDError) {
        await store.pause(time)
        guard !Task.isCancelled else { throw RBDError(errno: Errno.canceled, "the command was interrupted: repeat it") }
    }
}
