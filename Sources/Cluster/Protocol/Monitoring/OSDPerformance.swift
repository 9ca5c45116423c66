import ClusterMap
import Wire

/// An OSD's performance metrics, which it reports with its statistics.
public struct OSDPerformance: Hashable, Sendable {
    /// The recent commit latency of the OSD's disk in milliseconds; 0 without writes.
    public var commitMilliseconds: UInt32 = 0
    /// The percentage of the last seconds for which the OSD's process was stalled.
    public var stallPercent: UInt8 = 0
    /// The traffic of clients in the OSD's PGs since it started.
    public var traffic = ClientTraffic()
    /// The oldest slow write of each PG that has any.
    public var slowWrites: [SlowWrite] = []

    /// Requests of clients and their bytes.
    public struct ClientTraffic: Hashable, Sendable {
        public var reads: UInt64 = 0
        public var readBytes: UInt64 = 0
        public var writes: UInt64 = 0
        public var writtenBytes: UInt64 = 0

        public init() {}

        public mutating func add(_ other: ClientTraffic) {
            reads &+= other.reads
            readBytes &+= other.readBytes
            writes &+= other.writes
            writtenBytes &+= other.writtenBytes
        }

        init(from reader: inout ByteReader) throws(WireError) {
            (reads, readBytes) = (try reader.readU64(), try reader.readU64())
            (writes, writtenBytes) = (try reader.readU64(), try reader.readU64())
        }

        func encode(into writer: inout ByteWriter) {
            for value in [reads, readBytes, writes, writtenBytes] { writer.writeU64(value) }
        }
    }

    /// A slow write, and why it is slow.
    public struct SlowWrite: Hashable, Sendable {
        /// The write's PG.
        public var group: PGID
        /// How long the write has waited.
        public var seconds: UInt32
        /// The members that do not have the write on disk.
        public var waitingFor: [OSDID]

        public init(group: PGID, seconds: UInt32, waitingFor: [OSDID]) {
            (self.group, self.seconds, self.waitingFor) = (group, seconds, waitingFor)
        }
    }

    /// The values of an OSD that has done nothing.
    public init() {}

    init(from reader: inout ByteReader) throws(WireError) {
        commitMilliseconds = try reader.readU32()
        stallPercent = try reader.readU8()
        traffic = try ClientTraffic(from: &reader)
        slowWrites = try reader.readArray(atMost: MonitorLimits.slowWrites) { r throws(WireError) in
            SlowWrite(
                group: try PGID(from: &r), seconds: try r.readU32(),
                waitingFor: try r.readArray(atMost: Int(MapLimits.poolSize)) { r throws(WireError) in
                    OSDID(try r.readI32())
                })
        }
    }

    func encode(into writer: inout ByteWriter) {
        writer.writeU32(commitMilliseconds)
        writer.writeU8(stallPercent)
        traffic.encode(into: &writer)
        writer.writeArray(slowWrites) { w, write in
            write.group.encode(into: &w)
            w.writeU32(write.seconds)
            w.writeArray(write.waitingFor) { $0.writeI32($1.rawValue) }
        }
    }
}
