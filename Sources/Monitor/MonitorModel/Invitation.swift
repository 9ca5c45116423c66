import Authentication
import ClusterMap

/// The contents of a token: the addresses of the monitors, and a key that gives access to the cluster once. Both ends
/// prove that they have the key, so the joining host can also verify the monitors.
package struct Invitation: Hashable, Sendable {
    /// The addresses of monitors.
    package var monitors: [Endpoint]
    /// The entity that was invited.
    package var invitee: EntityName
    /// The guest's key.
    package var secret: Secret

    /// For how many seconds an invitation is valid.
    package static let seconds: UInt64 = 3600
    /// The prefix of the names of invited entities.
    package static let prefix = "client.invited-"

    /// The monitors, the end of the guest's name, and the key, separated by slashes.
    package var token: String {
        let addresses = monitors.map(\.description).joined(separator: ",")
        return "\(addresses)/\(invitee.text.dropFirst(Self.prefix.count))/\(secret.text)"
    }

    package init(monitors: [Endpoint], invitee: EntityName, secret: Secret) {
        (self.monitors, self.invitee, self.secret) = (monitors, invitee, secret)
    }

    /// Nil if the text is not a complete token.
    package init?(token: String) {
        let parts = token.split(separator: "/", maxSplits: 2, omittingEmptySubsequences: false)
        guard parts.count == 3, let invitee = EntityName(Self.prefix + parts[1]),
            let secret = Secret(text: String(parts[2]))
        else { return nil }
        let addresses = parts[0].split(separator: ",", omittingEmptySubsequences: false).map { Endpoint(String($0)) }
        guard !addresses.isEmpty, !addresses.contains(nil) else { return nil }
        self.init(monitors: addresses.compactMap { $0 }, invitee: invitee, secret: secret)
    }
}
