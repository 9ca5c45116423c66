import NBD
import RBD
import Wire

/// What the name of an export refers to at present.
package struct ResolvedExport: Sendable {
    /// The current name.
    package let spec: ImageSpec
    package let identity: ImageIdentity
    /// The image's id. Unlike the identity, it changes with a migration.
    package let id: String
    package let size: UInt64
    package let isReadOnly: Bool
    /// True if the name has an attachment that was removed.
    package let isDetached: Bool
}

extension ImageDirectory {
    /// Looks an export up without opening it.
    package func resolve(_ name: String) async throws(OpenFailure) -> ResolvedExport {
        do {
            let found = try await find(name)
            return ResolvedExport(
                spec: found.spec, identity: found.identity, id: found.info.id,
                size: (found.snapshot?.size ?? found.info.header.size).rawValue,
                isReadOnly: found.isReadOnly || found.snapshot != nil, isDetached: found.isDetached)
        } catch {
            throw Self.failure(error)
        }
    }
}
