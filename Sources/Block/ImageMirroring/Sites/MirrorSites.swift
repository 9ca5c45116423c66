import RBD
import Sites
import Wire

/// The mirrored pool or namespace at one site.
package protocol MirrorSite: Sendable {
    var images: Images { get }

    /// Opens an image or a snapshot while `body` runs. If the task is cancelled, its requests fail at once, so that a
    /// site that does not answer holds nothing up.
    func withImage<Result>(
        _ name: Name, at snapshot: Name?, as actor: ImageActor,
        _ body: (any ImageAccess, ImageInfo) async throws(RBDError) -> Result
    ) async throws(RBDError) -> Result
}

/// Everything outside that the mirror of a pool or namespace uses. The simulation has its own.
package protocol MirrorSites: Sendable {
    var network: any SiteNetwork { get }
    /// This site, as a new client instance. If a job stalls and is blocklisted, the others go on.
    func local() -> any MirrorSite
    func remote(at address: SiteAddress) async throws(RBDError) -> any MirrorSite
}
