import Wire

/// The kinds of daemon that accept connections. Each has its own keys, so that a ticket for one kind is useless at the
/// other.
public enum Service: UInt8, Sendable, CaseIterable {
    case monitor = 1
    case osd = 2
}

/// What an initiator shows to authenticate. The label is sent to the peer, the secret never is: the ends prove to each
/// other that they have it.
public struct Credential: Sendable {
    /// The name of an entity, for monitors, or a ticket that a monitor has sealed.
    public var label: Bytes
    public var secret: Secret

    /// A credential with these values.
    public init(label: Bytes, secret: Secret) {
        self.label = label
        self.secret = secret
    }
}

/// The authenticated identity of a peer, and what it may do.
public struct AuthenticatedPeer: Hashable, Sendable {
    /// Its entity, such as `client.vms` or `osd.3`.
    public var entity: String
    public var capabilities: Capabilities
    /// The generation of the key with which its ticket was sealed; nil for a peer without a ticket.
    public var generation: UInt64?

    /// A peer with these values.
    public init(entity: String, capabilities: Capabilities, generation: UInt64? = nil) {
        self.entity = entity
        self.capabilities = capabilities
        self.generation = generation
    }
}

/// The owner of a label.
public struct Admission: Sendable {
    /// The secret that the peer must prove to have.
    public var secret: Secret
    /// The identity that the peer then has.
    public var peer: AuthenticatedPeer
    /// The only number under which the peer may appear, if it is one of Ceph's clients and its ticket says so.
    public var clientNumber: UInt64?

    /// An admission with these values.
    public init(secret: Secret, peer: AuthenticatedPeer) {
        self.secret = secret
        self.peer = peer
    }
}

/// Decides for a messenger which peers are admitted. Confined to the messenger's event loop.
public protocol Gatekeeper: AnyObject, SendableMetatype {
    /// What this end shows to a peer of that service; nil when it has no credential, and connects without
    /// authentication.
    func credential(for service: Service) -> Credential?
    /// The same for the one at an address, as in `10.0.0.1:6789`.
    func credential(for service: Service, at address: String) -> Credential?
    /// Whom a label belongs to, as far as it is valid now; nil refuses it.
    func admission(for label: Bytes) -> Admission?
    /// True when peers of this host may connect without authentication, which is so until authentication is enabled.
    var admitsUnproven: Bool { get }
    /// False when the credential of a connected peer has expired: the peer has to reconnect, and show a newer one.
    func isStillValid(_ peer: AuthenticatedPeer) -> Bool
}

extension Gatekeeper {
    public func credential(for service: Service, at address: String) -> Credential? { credential(for: service) }
    public func isStillValid(_ peer: AuthenticatedPeer) -> Bool { true }
}
