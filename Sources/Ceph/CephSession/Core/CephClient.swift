import Authentication
import CephWire
import Wire

/// A Ceph client, as identified in the msgr2 handshake.
public struct CephClient: Sendable {
    /// The global ID that a monitor assigned. It is the same on all of the client's connections.
    public var number: UInt64
    /// The client's address. It is the same on all its connections, and changes when the client restarts.
    public var address: CephAddress
    /// The address at which the client reached this daemon.
    public var dialed: CephAddress
    /// The client's authenticated identity; nil if it was admitted without authentication.
    public var authenticatedPeer: AuthenticatedPeer?
    /// The entity that the client authenticated as, or claims to be if no authentication is needed.
    public var entity = ""
    /// The source address of the connection. On a host with several addresses, it may differ from `address`.
    public var source = CephAddress.Host.none
    /// Identifies a lossless connection across its sockets; 0 for a lossy one.
    public var cookie: UInt64 = 0
    /// If the client resumes a lossless connection, the number of the last message that it has received.
    public var resumesAfter: UInt64?
    /// True if the client has got its global ID on this connection.
    package var isNew = false

    public init(number: UInt64, address: CephAddress, dialed: CephAddress, authenticatedPeer: AuthenticatedPeer? = nil)
    {
        (self.number, self.address, self.dialed, self.authenticatedPeer) = (number, address, dialed, authenticatedPeer)
    }

    /// The client's display name. Ceph's programs parse the address from it.
    public var name: String { CephInstance.name(number, address) }

    /// True for a connection to a monitor that is meant for the manager.
    public var isAtManager: Bool { dialed.nonce == CephManager.nonce }
}

/// Decides which of Ceph's clients may connect. Confined to the event loop of its daemon.
public protocol CephAuthenticator: AnyObject {
    /// True if local clients may connect without authentication.
    var admitsUnauthenticated: Bool { get }
    /// Verifies a cephx ticket and returns its owner; nil unless the ticket is valid now.
    func admission(for label: Bytes) -> Admission?
    /// Cryptographically secure random bytes.
    func unguessable(_ count: Int) -> Bytes
    /// False if a connected client's credentials have expired. It must then reconnect with newer ones.
    func isStillValid(_ peer: AuthenticatedPeer) -> Bool
    /// The number of the last message received on a lossless connection; nil if that cannot be resumed.
    func lastReceived(from client: UInt64, cookie: UInt64) -> UInt64?
}

extension CephAuthenticator {
    public func lastReceived(from client: UInt64, cookie: UInt64) -> UInt64? { nil }
}

/// The authenticator of a monitor, at which clients log in.
public protocol CephMonitorAuthenticator: CephAuthenticator {
    /// Whether tickets can be issued.
    var hasTickets: Bool { get }
    /// The key and the rights of an entity; nil if it has no key.
    func admission(ofEntity name: Bytes) -> Admission?
    /// A global ID that no client has had before.
    func newNumber() -> UInt64
    /// A ticket for a service with this secret, for the client with this global ID.
    func ticket(for peer: AuthenticatedPeer, at service: CephService, number: UInt64, secret: Secret) -> Bytes?
    /// The auth ticket that a client presents at its next login, at any monitor, to keep its global ID.
    func loginTicket(for peer: AuthenticatedPeer, number: UInt64) -> Bytes
    /// Whether a client that presents this auth ticket may keep the global ID that it claims.
    func isOwner(_ peer: AuthenticatedPeer, of number: UInt64, showing ticket: Bytes) -> Bool
}

/// A daemon's identity as Ceph's clients see it.
public struct CephDaemon: Sendable {
    public var service: CephService
    /// The ID of an OSD, or the rank of a monitor or a metadata server. Clients use it as the sender of each message.
    public var number: Int64
    /// The nonce of the daemon's address in the map, which distinguishes its incarnations; 0 for monitors.
    public var nonce: UInt32
    /// Whether connections to other hosts use msgr2's secure mode.
    public var seals: Bool

    public init(_ service: CephService, number: Int64 = 0, nonce: UInt32 = 0, seals: Bool) {
        (self.service, self.number, self.nonce, self.seals) = (service, number, nonce, seals)
    }
}
