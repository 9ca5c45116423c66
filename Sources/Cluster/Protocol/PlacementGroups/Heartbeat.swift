import Wire

/// A heartbeat between two OSDs. The reply also grants a read lease: until it expires, the replying OSD takes part in
/// no newer active interval, unless the requesting OSD has stopped serving reads.
public struct Heartbeat: Hashable, Sendable {
    /// True for a reply.
    public var isReply: Bool
    /// The requesting OSD's monotonic clock when it sent the request, in milliseconds. The reply echoes it.
    public var stamp: UInt64
    /// The newest map of the sender.
    public var epoch: Epoch
    /// How long the lease is valid, in milliseconds after the request arrived. A request may ask for a longer lease
    /// than usual here; releases up to 0.10 ignore that.
    public var lease: UInt32
    /// True when the replying OSD accepts no more data from clients.
    public var isFull: Bool
    /// Set for a probe of the network, which grants no lease: the number of zeros that it and its reply carry.
    public var probeBytes: UInt16?
    /// The number of zeros that an ordinary heartbeat and its reply carry. Needs `ClusterFeature.brokenLinks`.
    package var padding: UInt16 = 0

    public init(isReply: Bool, stamp: UInt64, epoch: Epoch, lease: UInt32, isFull: Bool = false) {
        self.isReply = isReply
        self.stamp = stamp
        self.epoch = epoch
        self.lease = lease
        self.isFull = isFull
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        isReply = try reader.readBool()
        stamp = try reader.readU64()
        epoch = Epoch(try reader.readU32())
        lease = try reader.readU32()
        isFull = reader.remaining > 0 ? try reader.readBool() : false
        if reader.remaining > 0 { probeBytes = UInt16(try reader.readBytes(atMost: Int(UInt16.max)).count) }
        if reader.remaining > 0, try reader.readBool() { padding = probeBytes.take() ?? 0 }
    }

    public func encode(into writer: inout ByteWriter) {
        writer.writeBool(isReply)
        writer.writeU64(stamp)
        writer.writeU32(epoch.rawValue)
        writer.writeU32(lease)
        let zeros = probeBytes ?? (padding > 0 ? padding : nil)
        // Written only when it is true: a receiver that does not know this byte ends the session.
        if isFull || zeros != nil { writer.writeBool(isFull) }
        guard let zeros else { return }
        writer.writeBytes(Bytes(repeating: 0, count: Int(zeros)))
        if probeBytes == nil { writer.writeBool(true) }
    }
}

/// A read lease that a member has granted to another OSD. That OSD may have served reads in an older interval. See
/// `PGMessage.Body.info`.
public struct LeasePromise: Hashable, Sendable, WireRecord {
    /// The lease holder: a primary, or from `FormatLevel` 5 any member. `OSDID.none` stands for a process that was
    /// replaced without proof of its end.
    public var primary: OSDID
    /// The remaining time of the lease, in milliseconds.
    public var remaining: UInt32

    public init(primary: OSDID, remaining: UInt32) {
        self.primary = primary
        self.remaining = remaining
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        primary = try fields.next(\.primary)
        remaining = try fields.next(\.remaining)
    }
}
