import Authentication

extension MapDraft {
    /// Deletes the invitations that have expired.
    package mutating func forgetForeignClients(at seconds: UInt64) {
        for guest in records.entities where guest.name.isInvited && !guest.isStillInvited(at: seconds) {
            remove(guest.name)
        }
    }
}

extension EntityName {
    package var isInvited: Bool { text.hasPrefix(Invitation.prefix) }
}

extension Keyring.Entry {
    /// Uses the monitors' clock, which also set the creation time of the key.
    package func isStillInvited(at seconds: UInt64) -> Bool {
        seconds < UInt64(secret?.made.seconds ?? 0) + Invitation.seconds
    }
}
