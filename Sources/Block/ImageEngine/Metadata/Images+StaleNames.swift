import Protocol
import RADOS
import Storage
import Wire

/// Resolves and cleans up the names that a rename has marked.
extension Images {
    /// Reads the `rbd_id` entry for this name. Nil if there is no entry. Also nil if a rename has not yet given the
    /// image this name, or has already taken it away.
    package func claim(_ name: Name) async throws(RBDError) -> NameClaim? {
        guard let claim = try await storedClaim(name) else { return nil }
        if claim.isRenaming, try await self.name(of: claim.id) != name { return nil }
        if pin?.excludes(ImagePlace(claim.id, in: self), named: name) == true { throw .replaced(displayName(name)) }
        return claim
    }

    /// Removes a marked name that the image does not have any more.
    package func removeName(_ name: Name, of id: String) async throws(RBDError) {
        let steps: [ObjectOperation] = [
            .compareOmap(key: ImageNaming.claimedID, expected: Bytes(id)),
            .compareOmap(key: ImageNaming.renaming, expected: Bytes("1")), .remove,
        ]
        _ = try await performGuarded(steps, on: ImageNaming.idObject(name), name)
    }

    /// Removes a name that an interrupted command has left without an image. Throws EBUSY while that command is alive,
    /// or while a client uses an image under this name.
    package func clearStaleName(_ name: Name) async throws(RBDError) {
        guard let claim = try await storedClaim(name), claim.isRenaming,
            try await self.name(of: claim.id) != name
        else { return }
        try await requireUnreserved(name)
        guard let header = try await header(of: claim.id, name), !header.isBeingRemoved else {
            return try await releaseFormerName(name, of: claim.id)
        }
        let lease = try await takeLease(on: ImageInfo(name: name, id: claim.id, header: header))
        do throws(RBDError) {
            // The command that left the name behind has ended, or is blocklisted now.
            if try await self.name(of: claim.id) != name { try await releaseFormerName(name, of: claim.id) }
            try await release(lease, name)
        } catch {
            try? await release(lease, name)
            throw error
        }
    }
}
