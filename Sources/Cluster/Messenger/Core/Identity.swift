import Authentication
import ClusterMap
import Wire

/// The sender of messages: a daemon or a client.
public enum Entity: Hashable, Sendable, CustomStringConvertible, WireValue {
    /// A monitor, by its name.
    case monitor(String)
    case osd(OSDID)
    /// A client, with a name by which an administrator can find it, such as `nbd@host:pid`.
    case client(String)

    /// The form administrators know: `mon.a`, `osd.3`, `client.nbd@host:pid`.
    public var description: String {
        switch self {
        case .monitor(let name): "mon.\(name)"
        case .osd(let id): "\(id)"
        case .client(let name): "client.\(name)"
        }
    }

    /// The kind of service that a daemon provides; nil for clients.
    var service: Service? {
        switch self {
        case .monitor: .monitor
        case .osd: .osd
        case .client: nil
        }
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        let raw = try reader.readU8()
        switch raw {
        case 1: self = .monitor(try reader.readString(atMost: MessengerLimits.nameBytes))
        case 2: self = .osd(OSDID(try reader.readI32()))
        case 3: self = .client(try reader.readString(atMost: MessengerLimits.nameBytes))
        default: throw WireError("unknown kind of entity \(raw)")
        }
    }

    public func encode(into writer: inout ByteWriter) {
        switch self {
        case .monitor(let name):
            writer.writeU8(1)
            writer.writeString(name)
        case .osd(let id):
            writer.writeU8(2)
            writer.writeI32(id.rawValue)
        case .client(let name):
            writer.writeU8(3)
            writer.writeString(name)
        }
    }
}

/// The identity that one end of a session announces.
public struct Identity: Hashable, Sendable {
    /// The cluster that this end belongs to; nil if it does not know yet and accepts any.
    public var cluster: UniqueID?
    public var entity: Entity
    /// Distinguishes this run of the process from all others: random, or a counter that is stored before it is used.
    public var incarnation: UInt64
    /// The highest format level that this end can read.
    public var level = FormatLevel.newest

    /// An identity; the name in `entity` has at most `MessengerLimits.nameBytes` bytes.
    public init(cluster: UniqueID?, entity: Entity, incarnation: UInt64) {
        self.cluster = cluster
        self.entity = entity
        self.incarnation = incarnation
    }
}

/// The other end of a session, according to its handshake.
public struct PeerIdentity: Hashable, Sendable {
    public var cluster: UniqueID?
    public var entity: Entity
    public var incarnation: UInt64
    /// The highest format level that the peer can read.
    public var level: FormatLevel
    /// The address of the peer's socket, for logs and `status`.
    public var address: String
    /// The peer's authenticated identity; nil for a peer on this host that was let in without authentication.
    public var authenticatedPeer: AuthenticatedPeer?

    /// The identity as seen at an address.
    public init(_ identity: Identity, address: String, authenticatedPeer: AuthenticatedPeer? = nil) {
        cluster = identity.cluster
        entity = identity.entity
        incarnation = identity.incarnation
        level = identity.level
        self.address = address
        self.authenticatedPeer = authenticatedPeer
    }
}

/// Why a session has no connection now.
public enum Interruption: Error, Hashable, Sendable, CustomStringConvertible {
    /// Nothing listens at the address, or a firewall says so.
    case connectionRefused
    /// The peer's kernel closed the connection.
    case closedByPeer
    /// The peer was silent for too long, or did not finish the handshake in time.
    case timedOut
    /// The peer refuses this session, or is not the expected one; the text is one line.
    case handshakeRefused(String)
    /// The address is not permitted without authentication; the text is one line.
    case forbidden(String)
    /// The address cannot be reached or resolved; the text is one line.
    case unreachable(String)
    /// The peer sent invalid data; the text is one line.
    case violation(String)
    /// The initiator came back on a new connection before the end of the old one was seen.
    case superseded

    /// True for a permanent refusal: another attempt would have the same result.
    public var isRefusal: Bool {
        switch self {
        case .handshakeRefused, .forbidden: true
        default: false
        }
    }

    public var description: String {
        switch self {
        case .connectionRefused: "connection refused"
        case .closedByPeer: "closed by the peer"
        case .timedOut: "timed out"
        case .handshakeRefused(let reason), .forbidden(let reason), .unreachable(let reason): reason
        case .violation(let reason): "protocol violation: \(reason)"
        case .superseded: "replaced by a newer connection"
        }
    }
}

extension SessionID {
    /// The slot in the messenger's table, and the generation of its use.
    package var key: SlotKey {
        SlotKey(index: UInt32(truncatingIfNeeded: rawValue), generation: UInt32(rawValue >> 32))
    }

    init(key: SlotKey) { self.init(UInt64(key.generation) << 32 | UInt64(key.index)) }

    /// The slot index without the generation, for indexing an array parallel to the messenger's. It is reused after
    /// this session is closed.
    public var index: Int { Int(key.index) }
}

/// A connection of a messenger, like `SessionID`.
public struct ConnectionID: Hashable, Sendable, CustomStringConvertible {
    package let key: SlotKey

    init(key: SlotKey) { self.key = key }

    /// The slot index without the generation, for indexing an array parallel to the core's.
    public var index: Int { Int(key.index) }

    public var description: String { "connection \(key.index).\(key.generation)" }
}
