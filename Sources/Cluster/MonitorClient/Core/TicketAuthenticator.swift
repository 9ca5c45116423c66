import Authentication
import Protocol
import SecureTransport
import Wire

/// The authenticator of clients and OSDs. This end authenticates to monitors with its own key, and to OSDs with a ticket
/// from a monitor. An OSD opens the tickets of its peers with the keys that monitors give to OSDs. `MonitorClient`
/// keeps all this up to date.
///
/// The authenticator has no clock: a ticket is valid while its key is among those that a monitor last reported. While no
/// monitor answers, nothing expires.
public final class TicketAuthenticator: Authenticator {
    private var own: Credential?
    private var ticket: Credential?
    private var keys: ServiceKeys?
    private var isRequired: Bool
    /// False while this end tries to connect without its key.
    private var presentsKey = true
    /// True once a monitor that knows the key has reported that every peer needs one. A monitor that later requires no
    /// key is an impostor.
    private(set) var requiresKey = false

    /// Creates an authenticator with this key, or without a key if `entry` is nil. With a key, it assumes that keys are
    /// required until a monitor reports otherwise.
    public init(_ entry: Keyring.Entry? = nil) {
        own = entry.flatMap { Self.credential($0) }
        isRequired = own != nil
    }

    private static func credential(_ entry: Keyring.Entry) -> Credential? {
        entry.secret.map { Credential(label: Bytes(entry.name.text), secret: $0) }
    }

    /// Whether this end has a key for monitors.
    public var hasKey: Bool { own != nil }

    /// True for a client with a key. An administrator provided that key; an OSD gets its own from the monitor.
    var isClient: Bool { own.map { !String($0.label).hasPrefix("osd.") } ?? false }

    /// Whether to request tickets. A client whose key was not accepted would get none, and a monitor that does not
    /// support keys would end the session. An OSD also learns from the reply whether its peers need a ticket.
    var wantsTickets: Bool { hasKey && (presentsKey || !isClient) }

    /// Makes the next connection to a monitor try without the key, unless the last one just did. A local cluster
    /// without authentication knows no keys, and scripts may name keyrings of other clusters.
    func tryWithoutKey() -> Bool {
        guard own != nil, !requiresKey else { return false }
        presentsKey.toggle()
        return !presentsKey
    }

    /// Whether to accept this key from the current monitor. It must be this end's first key, or replace the key that
    /// this end authenticated with.
    func acceptsKey(_ entry: Keyring.Entry) -> Bool {
        guard let own else { return true }
        return presentsKey && own.label == Bytes(entry.name.text) && own.secret != entry.secret
    }

    /// Uses this key from now on. False if it is unchanged.
    @discardableResult
    package func adopt(_ entry: Keyring.Entry) -> Bool {
        let new = Self.credential(entry)
        guard let new, new.label != own?.label || new.secret != own?.secret else { return false }
        (own, presentsKey) = (new, true)
        return true
    }

    /// Replaces the current ticket and keys with those from a monitor. Refuses all of them if a part cannot be read.
    package func adopt(_ grant: TicketGrant) throws(WireError) {
        let keys = grant.serviceKeys.isEmpty ? nil : try ServiceKeys(decoding: grant.serviceKeys)
        let secret = Secret(grant.secret.compacted())
        guard grant.label.isEmpty || secret != nil else { throw WireError("a ticket without a secret") }
        ticket = grant.label.isEmpty ? nil : secret.map { Credential(label: grant.label.compacted(), secret: $0) }
        self.keys = keys
        isRequired = grant.isRequired
        requiresKey = isRequired && presentsKey && own != nil
    }

    // MARK: Authenticator

    public func credential(for service: Service) -> Credential? {
        switch service {
        case .monitor: presentsKey ? own : nil
        // Until tickets are required, some OSDs might be unable to decrypt them, so none is presented.
        case .osd: isRequired ? ticket : nil
        }
    }

    public func admission(for label: Bytes) -> Admission? {
        guard let keys, let ticket = Ticket(opening: label, for: .osd, keys) else { return nil }
        var admission = ticket.admission(to: .osd)
        admission.peer.generation = Ticket.generation(of: label)
        return admission
    }

    public func isStillValid(_ peer: AuthenticatedPeer) -> Bool {
        guard isRequired, let keys, let generation = peer.generation else { return true }
        return keys[generation] != nil
    }

    public var admitsUnauthenticated: Bool { !isRequired }
}
