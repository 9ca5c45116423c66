import ClusterMap
import Storage
import Wire

/// The messages between a monitor and everyone else.
public enum MonitorMessage: Sendable {
    /// Anyone → monitor: send me the OSD map after this epoch (0: the newest full map), and every later one when it is
    /// made.
    case subscribe(have: Epoch)
    /// Monitor → subscriber: maps, oldest first.
    case maps(MapUpdate)
    /// OSD → monitor: I am up. Answered by a map that says so.
    case boot(OSDBoot)
    /// Monitor → OSD: the boot is refused, for this reason, until an administrator does something.
    case bootRefused(String)
    /// OSD → monitor: this peer's process does not answer.
    case failure(OSDFailure)
    /// OSD → monitor: the peer that was reported as failed answers again.
    case failureWithdrawn(OSDFailure)
    /// OSD → monitor: this incarnation is alive in this epoch. Its PGs do not serve until a map records that
    /// (`up_thru`). Before its boot, an OSD sends the newest epoch that its disk knows, if this incarnation has not
    /// received that map yet.
    case alive(OSDID, incarnation: UInt64, epoch: Epoch)
    /// OSD → monitor: a `pg_temp` request. Use these acting sets for PGs whose primary is this incarnation (empty: the
    /// up set again).
    case acting(OSDID, incarnation: UInt64, [ActingRequest])
    /// OSD → monitor, every few seconds: I am alive, with these statistics.
    case statistics(OSDStatistics)
    /// OSD → monitor: I am stopping, mark me down.
    case leaving(OSDID, incarnation: UInt64)
    /// Anyone → monitor: an administrator's command.
    case command(CommandRequest)
    case commandReply(CommandReply)
    /// Anyone who has a key → monitor: send me tickets for OSDs.
    case wantTickets
    /// Monitor → sender of `wantTickets`, and again when authentication is switched on or off.
    case tickets(TicketGrant)
    /// Monitor → OSD that has no key yet: its section of a keyring, to be stored. Sent only while keys are not
    /// required.
    case keyring(String)
    /// Monitor → monitor: a message that only monitors understand.
    case quorum(Bytes)
    /// Monitor → everyone who waits for it: there is no quorum, for this reason. Another monitor may know more.
    case noQuorum(String)
    /// Monitor → sender of `config follow`, and again with every change: the receiver's settings, which replace all
    /// earlier ones.
    case settings(DaemonSettings)
    /// Monitor → OSD, from `FormatLevel` 4 on: convert your store to the newest format for as long as this message is
    /// repeated.
    case convertStore

    /// True for messages that only the OSD itself can send.
    public var isOfOSD: Bool {
        switch self {
        case .boot, .failure, .failureWithdrawn, .alive, .acting, .statistics, .leaving: true
        default: false
        }
    }
}

/// OSD maps from a monitor: increments from the subscriber's map, or a full map if the subscriber's map is missing or
/// too old.
public struct MapUpdate: Sendable {
    public var cluster: UniqueID
    /// An encoded `OSDMap`.
    public var full: Bytes?
    /// Encoded increments, following `full` or the subscriber's map without a gap.
    public var increments: [Bytes]

    public init(cluster: UniqueID, full: Bytes?, increments: [Bytes]) {
        self.cluster = cluster
        self.full = full
        self.increments = increments
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        cluster = try UniqueID(from: &reader)
        full = try reader.readOptional { r throws(WireError) in try r.readBytes(atMost: MapLimits.encodedSize) }
        increments = try reader.readArray(atMost: MonitorLimits.increments) { r throws(WireError) in
            try r.readBytes(atMost: MapLimits.encodedSize)
        }
    }

    public func encode(into writer: inout ByteWriter) {
        cluster.encode(into: &writer)
        writer.writeOptional(full) { $0.writeBytes($1) }
        writer.writeArray(increments) { $0.writeBytes($1) }
    }
}

/// An OSD's announcement that it serves.
public struct OSDBoot: Hashable, Sendable {
    public var id: OSDID
    /// The disk's identity; the monitor refuses an OSD ID that belongs to another disk.
    public var uuid: UniqueID
    public var incarnation: UInt64
    public var endpoint: Endpoint
    /// The OSD's cluster address, if it has a separate one. Monitors that do not know this field refuse the boot.
    public var clusterEndpoint: Endpoint?
    /// The newest epoch that an earlier incarnation of this OSD received, or the current one if the disk remembers
    /// none. Only sent if all monitors read `FormatLevel` 2.
    public var known: KnownEpoch?
    /// The newest record in the OSD's journal, which shows how old the store is. Only sent with `known`; 0 if not sent.
    public var journalEnd: UInt64 = 0

    public init(
        id: OSDID, uuid: UniqueID, incarnation: UInt64, endpoint: Endpoint, clusterEndpoint: Endpoint? = nil
    ) {
        self.id = id
        self.uuid = uuid
        self.incarnation = incarnation
        self.endpoint = endpoint
        self.clusterEndpoint = clusterEndpoint
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        id = OSDID(try reader.readI32())
        uuid = try UniqueID(from: &reader)
        incarnation = try reader.readU64()
        endpoint = try Endpoint(from: &reader)
        if reader.remaining > 0 { clusterEndpoint = try Endpoint(from: &reader) }
        if reader.remaining > 0 {
            known = try KnownEpoch(from: &reader)
            if clusterEndpoint == endpoint { clusterEndpoint = nil }
        }
        if reader.remaining > 0 { journalEnd = try reader.readU64() }
    }

    public func encode(into writer: inout ByteWriter) {
        writer.writeI32(id.rawValue)
        uuid.encode(into: &writer)
        writer.writeU64(incarnation)
        endpoint.encode(into: &writer)
        (clusterEndpoint ?? known.map { _ in endpoint })?.encode(into: &writer)
        guard let known else { return }
        known.encode(into: &writer)
        writer.writeU64(journalEnd)
    }
}

/// The OSDs that a PG's primary wants to serve it; see `MonitorMessage.acting`.
public struct ActingRequest: Hashable, Sendable {
    public var pg: PGID
    /// The acting set, primary first; empty for the up set.
    public var osds: [OSDID]

    public init(group: PGID, osds: [OSDID]) {
        self.pg = group
        self.osds = osds
    }

    init(from reader: inout ByteReader) throws(WireError) {
        pg = try PGID(from: &reader)
        osds = try reader.readArray(atMost: Int(MapLimits.poolSize)) { r throws(WireError) in OSDID(try r.readI32()) }
    }

    func encode(into writer: inout ByteWriter) {
        pg.encode(into: &writer)
        writer.writeArray(osds) { $0.writeI32($1.rawValue) }
    }
}

/// An OSD's report to the monitor about itself and the PGs whose primary it is.
public struct OSDStatistics: Sendable {
    public var id: OSDID
    public var incarnation: UInt64
    /// The newest map the OSD has.
    public var epoch: Epoch
    public var capacity: UInt64
    public var used: UInt64
    public var groups: [PGStatistics]
    /// True if the report covers all PGs whose primary this OSD is; false if unchanged PGs are omitted.
    public var isWhole = true
    /// Copies of objects that PGs of this incarnation have recovered, and their bytes.
    public var recoveredObjects: UInt64 = 0
    public var recoveredBytes: UInt64 = 0
    /// Peers that answer heartbeats late, the slowest first.
    public var slowPeers: [SlowPeer] = []
    /// The number of client writes that some member has not committed for a long time, and the age of the oldest in
    /// seconds.
    public var slowWrites: UInt32 = 0
    public var oldestWrite: UInt32 = 0
    /// True when the OSD accepts no more data from clients. A small store is full earlier than its usage suggests.
    public var isFull = false
    /// The full name of the machine that the OSD runs on; daemons of release 0.1 do not send it. The name is not in the
    /// boot message, since monitors of that release refuse a boot with more fields than they know.
    public var machine: String?
    /// The release of the OSD's build; nil if it is not sent.
    public var release: String?
    /// The OSD's performance metrics; nil if they are not sent.
    public var performance: OSDPerformance?
    /// Where the OSD's store is; nil if it is not sent.
    public var storeLocation: StoreLocation?
    /// True for an OSD that can be given a key. Daemons of earlier releases end their session at a message that they do
    /// not know.
    public var takesKey = true
    /// True for an OSD whose key can also be replaced.
    public var changesKey = true
    /// The traffic of clients in each pool since the OSD started; monitors of earlier releases skip it.
    public var pools: [PoolTraffic] = []

    /// How long clients' requests took since the OSD started; monitors of earlier releases skip it.
    public var reads = OperationTimes()
    public var writes = OperationTimes()
    /// The newest durable record in the OSD's journal; 0 if not sent.
    public var journalEnd: UInt64 = 0
    /// How Ceph's clients use images, for other clients (`ImageUseReport`). Empty if the OSD admits no Ceph clients or
    /// is of an earlier release. Monitors of earlier releases skip it.
    public var images = Bytes.empty
    /// The time of day on the OSD's machine, in seconds since 1970; 0 if not sent.
    public var wallSeconds: UInt64 = 0
    /// Damaged copies on the OSD's disk that this incarnation has found, and that are replaced from other OSDs.
    public var repairs: UInt64 = 0
    /// If a fault is set, the rest of the message is meaningless, and does not count as a sign of life. Sent from
    /// `FormatLevel` 3 on.
    public var diskFault: DiskFault?
    /// How far the OSD's store is converted to the newest format; nil if not sent.
    public var conversion: ConversionState?
    /// The object classes that the OSD has loaded; monitors of earlier releases skip them.
    package var classes: [LoadedClass] = []
    /// The addresses of other OSDs at which its probes fail.
    public var linkFaults: [LinkFault] = []
    /// Present once a second; monitors of earlier releases skip it.
    package var latencies: LatencyReport?
    /// The members that lack objects in any PG whose primary this OSD is.
    package var recoveringMembers: [OSDID] = []
    /// An entry for each pool that the OSD compresses, or of which it has compressed data.
    public var compression: [PoolID: CompressionUsage] = [:]

    /// The traffic of clients in a pool.
    public struct PoolTraffic: Hashable, Sendable {
        public var pool: PoolID
        public var traffic: OSDPerformance.ClientTraffic

        public init(pool: PoolID, traffic: OSDPerformance.ClientTraffic) {
            (self.pool, self.traffic) = (pool, traffic)
        }
    }

    /// A peer that answers heartbeats slowly, with its recent average.
    public struct SlowPeer: Hashable, Sendable {
        public var osd: OSDID
        public var milliseconds: UInt32

        public init(osd: OSDID, milliseconds: UInt32) {
            self.osd = osd
            self.milliseconds = milliseconds
        }
    }

    public init(
        id: OSDID, incarnation: UInt64, epoch: Epoch, capacity: UInt64, used: UInt64, groups: [PGStatistics]
    ) {
        self.id = id
        self.incarnation = incarnation
        self.epoch = epoch
        self.capacity = capacity
        self.used = used
        self.groups = groups
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        self = try reader.versioned("OSD statistics", supported: 23) { r, version throws(WireError) in
            var statistics = OSDStatistics(
                id: OSDID(try r.readI32()), incarnation: try r.readU64(), epoch: Epoch(try r.readU32()),
                capacity: try r.readU64(), used: try r.readU64(),
                groups: try r.readArray(atMost: Int(MapLimits.pgsPerPool)) { r throws(WireError) in
                    try PGStatistics(from: &r)
                })
            statistics.isWhole = try r.readBool()
            statistics.recoveredObjects = try r.readU64()
            statistics.recoveredBytes = try r.readU64()
            statistics.slowPeers = try r.readArray(atMost: MonitorLimits.slowPeers) { r throws(WireError) in
                SlowPeer(osd: OSDID(try r.readI32()), milliseconds: try r.readU32())
            }
            statistics.slowWrites = try r.readU32()
            statistics.oldestWrite = try r.readU32()
            if version >= 4 { statistics.isFull = try r.readBool() }
            if version >= 5 {
                statistics.machine = try r.readOptional { r throws(WireError) in
                    try r.readString(atMost: MapLimits.name)
                }
            }
            if version >= 6 {
                statistics.release = try r.readOptional { r throws(WireError) in
                    try r.readString(atMost: MapLimits.name)
                }
            }
            statistics.takesKey = version >= 7
            statistics.changesKey = version >= 9
            if version >= 8 {
                statistics.performance = try r.readOptional { r throws(WireError) in try OSDPerformance(from: &r) }
            }
            if version >= 10 {
                statistics.pools = try r.readArray(atMost: MonitorLimits.pools) { r throws(WireError) in
                    PoolTraffic(pool: PoolID(try r.readI64()), traffic: try OSDPerformance.ClientTraffic(from: &r))
                }
            }
            if version >= 11 {
                statistics.storeLocation = try r.readOptional { r throws(WireError) in try StoreLocation(from: &r) }
            }
            if version >= 12 {
                statistics.reads = try OperationTimes(from: &r)
                statistics.writes = try OperationTimes(from: &r)
            }
            if version >= 13 { statistics.journalEnd = try r.readU64() }
            if version >= 14 { statistics.images = try r.readBytes(atMost: MonitorLimits.images) }
            if version >= 15 {
                for index in statistics.groups.indices { statistics.groups[index].counts.sharedBytes = try r.readU64() }
            }
            if version >= 16 {
                (statistics.wallSeconds, statistics.repairs) = (try r.readU64(), try r.readU64())
                statistics.diskFault = DiskFault(text: try r.readString(atMost: MonitorLimits.message))
            }
            if version >= 17 {
                statistics.conversion = try r.readOptional { r throws(WireError) in
                    ConversionState(code: try r.readU8())
                }
            }
            if version >= 18 {
                statistics.classes = try r.readArray(atMost: MonitorLimits.loadedClasses) { r throws(WireError) in
                    try LoadedClass(from: &r)
                }
            }
            if version >= 19 {
                for index in statistics.groups.indices {
                    statistics.groups[index].counts.replicatedBytes = try r.readU64()
                }
            }
            if version >= 20 {
                for index in statistics.groups.indices {
                    statistics.groups[index].counts.codedBytes = try r.readOptional { r throws(WireError) in
                        try r.readU64()
                    }
                }
            }
            if version >= 21 {
                statistics.linkFaults = try r.readArray(atMost: MonitorLimits.slowPeers) { r throws(WireError) in
                    try LinkFault(from: &r)
                }
            }
            if version >= 22 {
                statistics.latencies = try r.readOptional { r throws(WireError) in try LatencyReport(from: &r) }
                statistics.recoveringMembers = try r.readArray(atMost: MapLimits.osds) { r throws(WireError) in
                    OSDID(try r.readI32())
                }
            }
            if version >= 23 {
                let entries = try r.readArray(atMost: MonitorLimits.pools) { r throws(WireError) in
                    (PoolID(try r.readI64()), try CompressionUsage(from: &r))
                }
                statistics.compression = Dictionary(entries) { $1 }
            }
            return statistics
        }
    }

    public func encode(into writer: inout ByteWriter) {
        let hasErasureCounts = groups.contains { $0.counts.replicatedBytes > 0 || $0.counts.codedBytes != nil }
        let newest: UInt8 =
            if !compression.isEmpty { 23 } else if latencies != nil || !recoveringMembers.isEmpty { 22 } else {
                !linkFaults.isEmpty ? 21 : hasErasureCounts ? 20 : 18
            }
        writer.versioned(!takesKey ? 6 : !changesKey ? 8 : newest, compatible: 3) { w in
            w.writeI32(id.rawValue)
            w.writeU64(incarnation)
            w.writeU32(epoch.rawValue)
            w.writeU64(capacity)
            w.writeU64(used)
            w.writeArray(groups) { $1.encode(into: &$0) }
            w.writeBool(isWhole)
            w.writeU64(recoveredObjects)
            w.writeU64(recoveredBytes)
            w.writeArray(slowPeers) { w, peer in
                w.writeI32(peer.osd.rawValue)
                w.writeU32(peer.milliseconds)
            }
            w.writeU32(slowWrites)
            w.writeU32(oldestWrite)
            w.writeBool(isFull)
            w.writeOptional(machine) { $0.writeString($1) }
            w.writeOptional(release) { $0.writeString($1) }
            w.writeOptional(performance) { $1.encode(into: &$0) }
            w.writeArray(pools) { w, pool in
                w.writeI64(pool.pool.rawValue)
                pool.traffic.encode(into: &w)
            }
            w.writeOptional(storeLocation) { $1.encode(into: &$0) }
            reads.encode(into: &w)
            writes.encode(into: &w)
            w.writeU64(journalEnd)
            w.writeBytes(images)
            for pg in groups { w.writeU64(pg.counts.sharedBytes) }
            w.writeU64(wallSeconds)
            w.writeU64(repairs)
            w.writeString(diskFault?.text ?? "")
            w.writeOptional(conversion) { $0.writeU8($1.code) }
            w.writeArray(classes) { $1.encode(into: &$0) }
            guard newest >= 20 else { return }
            for pg in groups { w.writeU64(pg.counts.replicatedBytes) }
            for pg in groups { w.writeOptional(pg.counts.codedBytes) { $0.writeU64($1) } }
            if newest >= 21 { w.writeArray(linkFaults) { $1.encode(into: &$0) } }
            guard newest >= 22 else { return }
            w.writeOptional(latencies) { $1.encode(into: &$0) }
            w.writeArray(recoveringMembers) { $0.writeI32($1.rawValue) }
            guard newest >= 23 else { return }
            // Deleted pools may still have data, so there can be more entries than pools.
            w.writeArray(Array(compression.sorted { $0.key < $1.key }.suffix(MonitorLimits.pools))) { w, entry in
                w.writeI64(entry.key.rawValue)
                entry.value.encode(into: &w)
            }
        }
    }
}

/// An administrator's command: its words as typed after `nacre`, and options by name.
public struct CommandRequest: Hashable, Sendable {
    /// The sender's number for the command; the reply carries the same number.
    public var number: UInt64
    /// The command's words, such as `pool`, `create`.
    public var words: [String]
    /// The command's arguments by name.
    public var arguments: [String: String]
    /// The command's input file, if it takes one; empty otherwise.
    public var input: Bytes

    public init(number: UInt64, words: [String], arguments: [String: String] = [:], input: Bytes = .empty) {
        self.number = number
        self.words = words
        self.arguments = arguments
        self.input = input
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        number = try reader.readU64()
        words = try reader.readArray(atMost: MonitorLimits.words) { r throws(WireError) in
            try r.readString(atMost: MonitorLimits.word)
        }
        let pairs = try reader.readArray(atMost: MonitorLimits.words) { r throws(WireError) in
            (try r.readString(atMost: MonitorLimits.word), try r.readString(atMost: MonitorLimits.word))
        }
        arguments = Dictionary(pairs, uniquingKeysWith: { $1 })
        input = try reader.readBytes(atMost: MonitorLimits.input)
    }

    public func encode(into writer: inout ByteWriter) {
        writer.writeU64(number)
        writer.writeArray(words) { $0.writeString($1) }
        writer.writeArray(arguments.sorted { $0.key < $1.key }) { w, pair in
            w.writeString(pair.key)
            w.writeString(pair.value)
        }
        writer.writeBytes(input)
    }
}

/// The reply to a command.
public struct CommandReply: Hashable, Sendable {
    public var number: UInt64
    /// 0 or a positive errno: the exit status.
    public var errno: Int32
    /// One line for people: what was done, or what is wrong and what to do.
    public var message: String
    /// The result as JSON, or the requested file, if the command has one; empty otherwise.
    public var output: Bytes

    public init(number: UInt64, errno: Int32, message: String, output: Bytes = .empty) {
        self.number = number
        self.errno = errno
        self.message = message
        self.output = output
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        number = try reader.readU64()
        errno = try reader.readI32()
        message = try reader.readString(atMost: MonitorLimits.message)
        output = try reader.readBytes(atMost: MonitorLimits.output)
    }

    public func encode(into writer: inout ByteWriter) {
        writer.writeU64(number)
        writer.writeI32(errno)
        writer.writeString(message)
        writer.writeBytes(output)
    }
}

/// The limits of what monitors receive and send.
public enum MonitorLimits {
    /// The maximum number of increments in one map update; a subscriber further behind gets a full map.
    public static let increments = 256
    /// The maximum number of slow peers that one OSD reports, the slowest first.
    public static let slowPeers = 32
    /// The maximum number of object classes that an OSD loads from shared libraries.
    package static let loadedClasses = 256
    /// The maximum number of slow writes that one OSD reports, the oldest first.
    public static let slowWrites = 32
    /// The maximum number of pools whose traffic one OSD reports.
    public static let pools = MapLimits.pools
    /// The maximum size in bytes of one OSD's report on the images that Ceph's clients use.
    public static let images = 1 << 20
    /// The maximum number of options that can be set for one daemon.
    public static let settings = 1024
    /// The maximum size in bytes of a gateway's name.
    public static let gatewayName = 512
    /// The maximum numbers of addresses, images in use, clients per image, and takeovers in one gateway report. Longer
    /// lists are truncated.
    public static let gatewayAddresses = 16
    public static let gatewayExports = 256
    public static let gatewayClients = 8
    public static let gatewayTakeovers = 64
    /// The maximum number of images whose load a gateway reports, the busiest first.
    public static let gatewayLoads = 64
    /// The maximum number of ranges of trimmed snapshots that an OSD reports for each PG, the oldest first. The ranges
    /// of all its PGs fit into one message.
    public static let trimmedRanges = 256
    public static let words = 64
    public static let word = 4096
    public static let message = 16 << 10
    public static let output = 64 << 20
    /// The maximum size in bytes of a ticket, and of everything else that comes with it.
    public static let ticket = 16 << 10
    /// The maximum size in bytes of a file that a command is given.
    public static let input = 32 << 20
}
