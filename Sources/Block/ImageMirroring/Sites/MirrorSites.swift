import RBD
import Sites
import Wire

/// The mirrored pool or namespace at one site.
package protocol MirrorSite: Sendable {
    var store: ImageStore { get }

    /// Opens an image or a snapshot while `body` runs. If the task is cancelled, its requests fail at once, even if the
    /// site is unreachable.
    func withImage<Result>(
        _ name: Name, at snapshot: Name?, as actor: ImageActor,
        _ body: (any ImageAccess, ImageInfo) async throws(RBDError) -> Result
    ) async throws(RBDError) -> Result
}

/// The mirror's access to both clusters and the witness. The simulation replaces it.
package protocol MirrorSites: Sendable {
    var network: any SiteNetwork { get }
    /// The local site, through a new client instance, so that blocklisting one job does not affect the others.
    func local() -> any MirrorSite
    func remote(at address: SiteAddress) async throws(RBDError) -> any MirrorSite
}
