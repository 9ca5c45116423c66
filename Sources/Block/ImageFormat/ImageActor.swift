/// On whose behalf an image is used. `ImagePolicy` allows some actors more than others.
package enum ImageActor: Hashable, Sendable {
    /// A command, a gateway, or a program that uses the library.
    case user
    /// The import, copy or restore that writes the new image with this id. Nobody else sees that image yet.
    case creator(id: String)
    /// A migration command, or a session that switches to the target of a migration.
    case migration
    /// The mirror, when it changes roles or its own snapshots.
    case mirror
    /// The mirror job with this id. It may change a copy only if the copy's header records this job as its worker.
    case mirrorWorker(UInt64)
    /// librbd or the kernel's client, through the OSD's class `rbd`.
    case cephClient
}
