import Authentication

extension MapDraft {
    /// Deletes the invitations that have expired.
    package mutating func removeExpiredInvitations(at seconds: UInt64) {
        for invitee in records.entities where invitee.name.isInvited && !invitee.isStillInvited(at: seconds) {
            remove(invitee.name)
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
