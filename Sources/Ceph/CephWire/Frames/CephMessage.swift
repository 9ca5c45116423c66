import Wire

/// A Ceph message: its type, its front, and its data.
public struct CephMessage: Sendable {
    /// The numbers of messages that are sent or understood here.
    public enum Kind: UInt16, Sendable {
        case ping = 2
        case monitorMap = 4
        case getMonitorMap = 5
        case getSpace = 13
        case space = 14
        case subscribe = 15
        case authentication = 17
        case authenticationReply = 18
        case getVersion = 19
        case version = 20
        case metadataMap = 21
        case session = 22
        case reconnect = 23
        case fileRequest = 24
        case fileForward = 25
        case fileReply = 26
        case osdMap = 41
        case request = 42
        case answer = 43
        case watchEvent = 44
        case fileSystemMap = 45
        case poolReply = 48
        case poolChange = 49
        case command = 50
        case commandReply = 51
        case log = 52
        case getPoolStatistics = 58
        case poolStatistics = 59
        case settings = 62
        case managerCommand = 97
        case managerCommandReply = 98
        case fileSystemList = 103
        case capability = 0x310
        case realms = 0x312
        case release = 0x313
        case quota = 0x314
        case managerMap = 0x704
    }

    /// See `Kind`. Other values are ignored.
    public var kind: UInt16
    /// The version of the encoding, and the oldest version that can decode it.
    public var version: UInt16
    public var compatible: UInt16
    /// Identifies a client's request. The reply has the same value.
    public var tid: UInt64
    public var front: Bytes
    public var data: Payload
    /// On a lossless connection: the message's number, and the last number that its sender has received.
    public var sequence: UInt64 = 0
    public var acknowledged: UInt64 = 0

    public init(
        _ kind: Kind, tid: UInt64 = 0, version: UInt16 = 1, compatible: UInt16 = 1, front: Bytes,
        data: Payload = .empty
    ) {
        (self.kind, self.version, self.compatible) = (kind.rawValue, version, compatible)
        (self.tid, self.front, self.data) = (tid, front, data)
    }

    private static let headerCount = 41
    private static let priority: UInt16 = 127

    /// Decodes a frame with the tag `message`.
    public init(_ frame: CephFrame) throws(WireError) {
        var reader = ByteReader(frame.first)
        sequence = try reader.readU64()
        tid = try reader.readU64()
        kind = try reader.readU16()
        _ = try reader.readU16()
        version = try reader.readU16()
        _ = try reader.readRaw(4 + 2)
        acknowledged = try reader.readU64()
        _ = try reader.readU8()
        compatible = try reader.readU16()
        _ = try reader.readU16()
        (front, data) = (frame.front, Payload(frame.data))
    }

    /// The message's header, as the `sequence`th message of a connection.
    package func header(_ sequence: UInt64) -> Bytes {
        .encoding(capacity: Self.headerCount) { w in
            w.writeU64(sequence)
            w.writeU64(tid)
            w.writeU16(kind)
            w.writeU16(Self.priority)
            w.writeU16(version)
            w.writeU32(0)
            w.writeU16(0)
            w.writeU64(acknowledged)
            w.writeU8(0)
            w.writeU16(compatible)
            w.writeU16(0)
        }
    }

    public func encode(_ sequence: UInt64, into writer: inout ByteWriter) {
        writer.writeCephFrame(.message, header(sequence), front: front, data: data)
    }
}
