import Authentication
import ClusterMap
import Consensus
import Protocol
import Wire

/// The messages between monitors, which `MonitorMessage.quorum` carries.
enum QuorumMessage {
    /// The sender's identity, and the time of day there: the first message on a connection, repeated from time to time.
    case hello(MonitorRecord, wallSeconds: UInt64, release: String, diskFree: UInt8?)
    /// A message from the state machine of a member to that of another.
    case agree(MemberID, ConsensusMessage)
    /// An event of a client's session, which the sender forwards to the leader.
    case client(SessionID, ClientEvent)
    /// The leader's reply to a forwarded client session.
    case reply(SessionID, MonitorMessage)
    /// The sender has stopped leading, and has dropped all clients that the receiver forwarded to it.
    case forgotten
    /// The sender withdraws all clients that it forwarded to the receiver. This is also the reply to `forgotten`, after
    /// which new clients are forwarded.
    case takenBack
    /// Fills a jumbo frame, so that a monitor behind a wrong MTU leaves the quorum. Needs `ClusterFeature.brokenLinks`.
    case padding
    /// Replaces the entries that the receiver has asked for, because the sender has dropped them. `map` is their last map.
    case gap(EpochGap, map: Bytes)

    private static let paddingBytes = 9000
}

/// An event of a session with an OSD or client.
enum ClientEvent {
    case opened(MonitorPeer)
    case message(MonitorMessage)
    case interrupted
    /// The connection is back, with the identity that the peer has authenticated on it.
    case resumed(MonitorPeer)
    case closed
}

extension QuorumMessage {
    /// Encodes the message for a monitor that can read this format level.
    func encoded(for level: FormatLevel) -> Bytes {
        Bytes.encoding { writer in
            switch self {
            case .hello(let monitor, let wallSeconds, let release, let diskFree):
                writer.writeU8(1)
                monitor.encode(into: &writer)
                writer.writeU64(wallSeconds)
                writer.writeString(release)
                // Monitors at the first level expect the end of the message here.
                if level.supports(.monitorDiskReports), let diskFree { writer.writeU8(diskFree) }
            case .agree(let id, let message):
                writer.writeU8(2)
                writer.writeU32(id.rawValue)
                writer.writeRaw(message.encoded)
            case .client(let session, let event):
                writer.writeU8(3)
                writer.writeU64(session.rawValue)
                event.encode(into: &writer, for: level)
            case .reply(let session, let message):
                writer.writeU8(4)
                writer.writeU64(session.rawValue)
                message.encode(into: &writer)
            case .forgotten: writer.writeU8(5)
            case .takenBack: writer.writeU8(6)
            case .padding:
                writer.writeU8(7)
                writer.writeRaw(Bytes(repeating: 0, count: Self.paddingBytes))
            case .gap(let gap, let map):
                writer.writeU8(8)
                gap.encode(into: &writer)
                writer.writeBytes(map)
            }
        }
    }

    init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        switch try reader.readU8() {
        case 1:
            self = .hello(
                try MonitorRecord(from: &reader), wallSeconds: try reader.readU64(),
                release: try reader.readString(atMost: MonitorLimits.word),
                diskFree: reader.remaining > 0 ? try reader.readU8() : nil)
        case 2:
            let id = MemberID(try reader.readU32())
            self = .agree(id, try ConsensusMessage(decoding: try reader.readRaw(reader.remaining)))
        case 3: self = .client(SessionID(try reader.readU64()), try ClientEvent(from: &reader))
        case 4: self = .reply(SessionID(try reader.readU64()), try MonitorMessage(from: &reader))
        case 5: self = .forgotten
        case 6: self = .takenBack
        case 7:
            _ = try reader.readRaw(Self.paddingBytes)
            self = .padding
        case 8: self = .gap(try EpochGap(from: &reader), map: try reader.readBytes(atMost: MapLimits.encodedSize))
        case let kind: throw WireError("unknown quorum message of kind \(kind)")
        }
        try reader.expectEnd()
    }
}

extension ClientEvent {
    fileprivate init(from reader: inout ByteReader) throws(WireError) {
        switch try reader.readU8() {
        case 1: self = .opened(try MonitorPeer(from: &reader))
        case 2: self = .message(try MonitorMessage(from: &reader))
        case 3: self = .interrupted
        case 4: self = .resumed(try MonitorPeer(from: &reader))
        case 5: self = .closed
        case 6: self = .opened(try MonitorPeer(withLevelFrom: &reader))
        case 7: self = .resumed(try MonitorPeer(withLevelFrom: &reader))
        case 8: self = .opened(try MonitorPeer(withHostFrom: &reader))
        case 9: self = .resumed(try MonitorPeer(withHostFrom: &reader))
        case let kind: throw WireError("unknown session event of kind \(kind)")
        }
    }

    /// Before level 2, the message does not contain the peer's level, and before level 12 not its host.
    fileprivate func encode(into writer: inout ByteWriter, for level: FormatLevel) {
        let hasLevel = level.supports(.levelsInQuorum)
        func write(_ peer: MonitorPeer, as kinds: (plain: UInt8, withLevel: UInt8, withHost: UInt8)) {
            let host = level.supports(.auditedSteps) ? peer.host : nil
            writer.writeU8(host != nil ? kinds.withHost : hasLevel ? kinds.withLevel : kinds.plain)
            peer.encode(into: &writer)
            if hasLevel { writer.writeU8(peer.level.rawValue) }
            if let host { writer.writeString(host) }
        }
        switch self {
        case .opened(let peer): write(peer, as: (1, 6, 8))
        case .message(let message):
            writer.writeU8(2)
            message.encode(into: &writer)
        case .interrupted: writer.writeU8(3)
        case .resumed(let peer): write(peer, as: (4, 7, 9))
        case .closed: writer.writeU8(5)
        }
    }
}

extension MonitorPeer {
    /// The capabilities are looked up by name.
    fileprivate init(from reader: inout ByteReader) throws(WireError) {
        let osd = try reader.readOptional { r throws(WireError) in OSDID(try r.readI32()) }
        let name = try reader.readString(atMost: MonitorLimits.word)
        let incarnation = try reader.readU64()
        let authenticatedPeer = try reader.readOptional { r throws(WireError) in
            try r.readString(atMost: MonitorLimits.word)
        }
        self.init(
            role: osd.map { .osd($0) } ?? .client, name: name, incarnation: incarnation,
            authenticatedPeer: authenticatedPeer.map { AuthenticatedPeer(entity: $0, capabilities: Capabilities([:])) },
            level: .oldest)
    }

    fileprivate init(withLevelFrom reader: inout ByteReader) throws(WireError) {
        try self.init(from: &reader)
        level = FormatLevel(rawValue: try reader.readU8())
    }

    fileprivate init(withHostFrom reader: inout ByteReader) throws(WireError) {
        try self.init(withLevelFrom: &reader)
        host = try reader.readString(atMost: MonitorLimits.word)
    }

    fileprivate func encode(into writer: inout ByteWriter) {
        writer.writeOptional(osd) { $0.writeI32($1.rawValue) }
        writer.writeString(name)
        writer.writeU64(incarnation)
        writer.writeOptional(authenticatedPeer) { $0.writeString($1.entity) }
    }
}
