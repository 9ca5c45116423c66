import ClusterMap
import Wire

/// An OSD's performance metrics, which it reports with its statistics.
public struct OSDPerformance: Hashable, Sendable, WireRecord {
    /// The recent commit latency of the OSD's disk in milliseconds; 0 without writes.
    public var commitMilliseconds: UInt32 = 0
    /// The percentage of the last seconds for which the OSD's process was stalled.
    public var stallPercent: UInt8 = 0
    /// The traffic of clients in the OSD's PGs since it started.
    public var traffic = ClientTraffic()
    /// The oldest slow write of each PG that has any.
    public var slowWrites: [SlowWrite] = []

    /// Requests of clients and their bytes.
    public struct ClientTraffic: Hashable, Sendable, WireRecord {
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

        public init(fields: inout Fields<Self>) throws(WireError) {
            reads = try fields.next(\.reads)
            readBytes = try fields.next(\.readBytes)
            writes = try fields.next(\.writes)
            writtenBytes = try fields.next(\.writtenBytes)
        }
    }

    /// A slow write, and why it is slow.
    public struct SlowWrite: Hashable, Sendable, WireRecord {
        /// The write's PG.
        public var group: PGID
        /// How long the write has waited.
        public var seconds: UInt32
        /// The members that do not have the write on disk.
        public var waitingFor: [OSDID]

        public init(group: PGID, seconds: UInt32, waitingFor: [OSDID]) {
            (self.group, self.seconds, self.waitingFor) = (group, seconds, waitingFor)
        }

        public init(fields: inout Fields<Self>) throws(WireError) {
            group = try fields.next(\.group)
            seconds = try fields.next(\.seconds)
            waitingFor = try fields.next(\.waitingFor, atMost: Int(MapLimits.poolSize))
        }
    }

    /// The values of an OSD that has done nothing.
    public init() {}

    public init(fields: inout Fields<Self>) throws(WireError) {
        commitMilliseconds = try fields.next(\.commitMilliseconds)
        stallPercent = try fields.next(\.stallPercent)
        traffic = try fields.next(\.traffic)
        slowWrites = try fields.next(\.slowWrites, atMost: MonitorLimits.slowWrites)
    }
}
