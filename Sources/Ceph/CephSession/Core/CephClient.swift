import Authentication
import CephWire
import Wire

/// A client of Ceph's, as the beginning of its connection has said.
public struct CephClient: Sendable {
    /// The number that a monitor has given it, which it has on all its connections.
    public var number: UInt64
    /// Where it is. All its connections have the same address, and a client that starts again has another.
    public var address: CephAddress
    /// By which address it has found this daemon.
    public var dialed: CephAddress
    /// Who it has proven to be; nil for one that was let in without proof.
    public var proven: AuthenticatedPeer?
    /// The entity that it has proven to be, or claims to be where no proof is needed.
    public var entity = ""
    /// Where its connection comes from. A host with several addresses may have given another one as `address`.
    public var source = CephAddress.Host.none

    /// A client with these values.
    public init(number: UInt64, address: CephAddress, dialed: CephAddress, proven: AuthenticatedPeer? = nil) {
        (self.number, self.address, self.dialed, self.proven) = (number, address, dialed, proven)
    }

    /// How it is called where people look for it: Ceph's programs take the address from there.
    public var name: String { CephInstance.name(number, address) }

    /// True for a connection to a monitor that is meant for the manager.
    public var isAtManager: Bool { dialed.nonce == CephManager.nonce }
}

/// Decides for the connections of Ceph's clients who may speak. Confined to the event loop of its daemon.
public protocol CephGatekeeper: AnyObject {
    /// True when clients of this host may speak without proof.
    var admitsUnproven: Bool { get }
    /// Whom a ticket belongs to, as far as it is valid now.
    func admission(for label: Bytes) -> Admission?
    /// So many random bytes that nobody can guess.
    func unguessable(_ count: Int) -> Bytes
    /// False when what a connected client has shown is valid no more: it has to connect again, and show something newer.
    func isStillValid(_ peer: AuthenticatedPeer) -> Bool
}

/// The gatekeeper of a monitor, at which clients log in.
public protocol CephMonitorGatekeeper: CephGatekeeper {
    /// Whether there can be tickets.
    var hasTickets: Bool { get }
    /// The key and the rights of an entity; nil if it has no key.
    func admission(ofEntity name: Bytes) -> Admission?
    /// A number that no client has had before.
    func newNumber() -> UInt64
    /// A ticket for OSDs and the manager with this secret, for the client with this number.
    func ticket(for peer: AuthenticatedPeer, number: UInt64, secret: Secret) -> Bytes?
    /// What a client shows at its next login, at any monitor, to keep its number.
    func loginTicket(for peer: AuthenticatedPeer, number: UInt64) -> Bytes
    /// Whether a client that shows this login ticket keeps the number that it claims.
    func isOwner(_ peer: AuthenticatedPeer, of number: UInt64, showing ticket: Bytes) -> Bool
}

/// What a daemon is to Ceph's clients.
public struct CephDaemon: Sendable {
    public var service: CephService
    /// The number of an OSD, or the rank of a monitor. Linux takes it for the sender of each message.
    public var number: Int64
    /// What the map says beside its address, which tells this run from the one before; 0 for monitors.
    public var nonce: UInt32
    /// Whether frames to other hosts are sealed, so that nobody else can read them.
    public var seals: Bool

    /// A daemon with these values.
    public init(_ service: CephService, number: Int64 = 0, nonce: UInt32 = 0, seals: Bool) {
        (self.service, self.number, self.nonce, self.seals) = (service, number, nonce, seals)
    }
}
