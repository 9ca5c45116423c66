import Wire

/// The kinds of daemon that accept connections. Each has its own keys, so that a ticket for one kind is useless at
/// another.
public enum Service: UInt8, Sendable, CaseIterable {
    case monitor = 1
    case osd = 2
}

/// The credential with which an initiator authenticates. The label is sent to the peer, but the secret never is: each
/// end only proves that it has the secret.
public struct Credential: Sendable {
    /// An entity name when connecting to a monitor; otherwise a ticket that a monitor has sealed.
    public var label: Bytes
    public var secret: Secret

    public init(label: Bytes, secret: Secret) {
        self.label = label
        self.secret = secret
    }
}

/// The authenticated identity of a peer, and what it may do.
public struct AuthenticatedPeer: Hashable, Sendable {
    /// The peer's entity, such as `client.vms` or `osd.3`.
    public var entity: String
    public var capabilities: Capabilities
    /// The generation of the key that sealed the peer's ticket; nil for a peer without a ticket.
    public var generation: UInt64?

    public init(entity: String, capabilities: Capabilities, generation: UInt64? = nil) {
        self.entity = entity
        self.capabilities = capabilities
        self.generation = generation
    }
}

/// The secret and the identity that belong to a credential's label.
public struct Admission: Sendable {
    /// The secret that the peer must prove it knows.
    public var secret: Secret
    /// The peer's identity, valid once the peer has proved that it knows the secret.
    public var peer: AuthenticatedPeer
    /// The global_id in a Ceph client's ticket, if there is one. The peer may use no other.
    public var clientNumber: UInt64?

    public init(secret: Secret, peer: AuthenticatedPeer) {
        self.secret = secret
        self.peer = peer
    }
}

/// Decides for a messenger which peers are admitted. Confined to the messenger's event loop.
public protocol Authenticator: AnyObject, SendableMetatype {
    /// The credential for a peer of that service. Nil to connect without authentication.
    func credential(for service: Service) -> Credential?
    /// The credential for the peer at an address, such as `10.0.0.1:6789`.
    func credential(for service: Service, at address: String) -> Credential?
    /// Looks up the secret and the identity for a currently valid label. Nil rejects the peer.
    func admission(for label: Bytes) -> Admission?
    /// Whether peers on this host may connect without authentication. True until authentication is enabled.
    var admitsUnauthenticated: Bool { get }
    /// True while the authenticator is still waiting for its keys. It rejects all peers during that time, so a
    /// rejection does not indicate a fault.
    var isLearningKeys: Bool { get }
    /// False when the credential of a connected peer has expired: the peer has to reconnect, with a newer one.
    func isStillValid(_ peer: AuthenticatedPeer) -> Bool
}

extension Authenticator {
    public var isLearningKeys: Bool { false }
    public func credential(for service: Service, at address: String) -> Credential? { credential(for: service) }
    public func isStillValid(_ peer: AuthenticatedPeer) -> Bool { true }
}
