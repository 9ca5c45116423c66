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
public struct MapUpdate: Sendable, WireRecord {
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

    public init(fields: inout Fields<Self>) throws(WireError) {
        cluster = try fields.next(\.cluster)
        full = try fields.next(\.full, atMost: MapLimits.encodedSize)
        increments = try fields.next(\.increments, atMost: MonitorLimits.increments, eachAtMost: MapLimits.encodedSize)
    }
}

/// An OSD's announcement that it serves.
public struct OSDBoot: Hashable, Sendable, WireRecord {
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

    public init(fields: inout Fields<Self>) throws(WireError) {
        id = try fields.next(\.id)
        uuid = try fields.next(\.uuid)
        incarnation = try fields.next(\.incarnation)
        endpoint = try fields.next(\.endpoint)
        guard fields.continues(if: { $0.clusterEndpoint != nil || $0.known != nil }) else { return }
        clusterEndpoint = try fields.derived(Endpoint.self) { $0.clusterEndpoint ?? $0.endpoint }
        guard fields.continues(if: { $0.known != nil }) else { return }
        known = try fields.next(present: \.known)
        if clusterEndpoint == endpoint { clusterEndpoint = nil }
        if fields.continues() { journalEnd = try fields.next(\.journalEnd) }
    }
}

/// The OSDs that a PG's primary wants to serve it; see `MonitorMessage.acting`.
public struct ActingRequest: Hashable, Sendable, WireRecord {
    public var pg: PGID
    /// The acting set, primary first; empty for the up set.
    public var osds: [OSDID]

    public init(group: PGID, osds: [OSDID]) {
        self.pg = group
        self.osds = osds
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        pg = try fields.next(\.pg)
        osds = try fields.next(\.osds, atMost: Int(MapLimits.poolSize))
    }
}

/// An OSD's report to the monitor about itself and the PGs whose primary it is.
public struct OSDStatistics: Sendable, WireRecord {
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
    /// Nil from OSDs of earlier releases.
    package var space: StoreSpace?
    /// The jobs that have work to do.
    package var backlogs: [Backlog] = []

    /// The traffic of clients in a pool.
    public struct PoolTraffic: Hashable, Sendable, WireRecord {
        public var pool: PoolID
        public var traffic: OSDPerformance.ClientTraffic

        public init(pool: PoolID, traffic: OSDPerformance.ClientTraffic) {
            (self.pool, self.traffic) = (pool, traffic)
        }

        public init(fields: inout Fields<Self>) throws(WireError) {
            pool = try fields.next(\.pool)
            traffic = try fields.next(\.traffic)
        }
    }

    /// A peer that answers heartbeats slowly, with its recent average.
    public struct SlowPeer: Hashable, Sendable, WireRecord {
        public var osd: OSDID
        public var milliseconds: UInt32

        public init(osd: OSDID, milliseconds: UInt32) {
            self.osd = osd
            self.milliseconds = milliseconds
        }

        public init(fields: inout Fields<Self>) throws(WireError) {
            osd = try fields.next(\.osd)
            milliseconds = try fields.next(\.milliseconds)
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

    public init(fields: inout Fields<Self>) throws(WireError) {
        let declared = try fields.versioned("OSD statistics", supported: 25) {
            SectionVersion(!$0.takesKey ? 6 : !$0.changesKey ? 8 : $0.neededVersion, compatible: 3)
        }
        (takesKey, changesKey) = (declared >= 7, declared >= 9)
        // A monitor that forwards the report of an old OSD keeps its version, but writes the later fields too.
        let version = fields.source?.neededVersion ?? declared
        id = try fields.next(\.id)
        incarnation = try fields.next(\.incarnation)
        epoch = try fields.next(\.epoch)
        capacity = try fields.next(\.capacity)
        used = try fields.next(\.used)
        groups = try fields.next(\.groups, atMost: Int(MapLimits.pgsPerPool))
        isWhole = try fields.next(\.isWhole)
        recoveredObjects = try fields.next(\.recoveredObjects)
        recoveredBytes = try fields.next(\.recoveredBytes)
        slowPeers = try fields.next(\.slowPeers, atMost: MonitorLimits.slowPeers)
        slowWrites = try fields.next(\.slowWrites)
        oldestWrite = try fields.next(\.oldestWrite)
        if version >= 4 { isFull = try fields.next(\.isFull) }
        if version >= 5 { machine = try fields.next(\.machine, atMost: MapLimits.name) }
        if version >= 6 { release = try fields.next(\.release, atMost: MapLimits.name) }
        if version >= 8 { performance = try fields.next(\.performance) }
        if version >= 10 { pools = try fields.next(\.pools, atMost: MonitorLimits.pools) }
        if version >= 11 { storeLocation = try fields.next(\.storeLocation) }
        if version >= 12 { (reads, writes) = (try fields.next(\.reads), try fields.next(\.writes)) }
        if version >= 13 { journalEnd = try fields.next(\.journalEnd) }
        if version >= 14 { images = try fields.next(\.images, atMost: MonitorLimits.images) }
        if version >= 15 { try codeCounts(\.sharedBytes, &fields) }
        if version >= 16 {
            wallSeconds = try fields.next(\.wallSeconds)
            repairs = try fields.next(\.repairs)
            diskFault = DiskFault(
                text: try fields.derived(String.self, atMost: MonitorLimits.message) { $0.diskFault?.text ?? "" })
        }
        if version >= 17 { conversion = try fields.next(\.conversion?.code).map(ConversionState.init(code:)) }
        if version >= 18 { classes = try fields.next(\.classes, atMost: MonitorLimits.loadedClasses) }
        if version >= 19 { try codeCounts(\.replicatedBytes, &fields) }
        if version >= 20 { try codeCounts(\.codedBytes, &fields) }
        if version >= 21 { linkFaults = try fields.next(\.linkFaults, atMost: MonitorLimits.slowPeers) }
        if version >= 22 {
            latencies = try fields.next(\.latencies)
            recoveringMembers = try fields.next(\.recoveringMembers, atMost: MapLimits.osds)
        }
        if version >= 23 { compression = try fields.next(\.reportedCompression, atMost: MonitorLimits.pools) }
        if version >= 24 {
            space = try fields.next(\.space)
            try codeCounts(\.details, &fields)
        }
        if version >= 25 { backlogs = try fields.next(\.backlogs, atMost: BackgroundJob.allCases.count) }
    }

    /// Reads or writes one count of each PG, for counts that are newer than the encoding of `PGStatistics`.
    private mutating func codeCounts<Count: WireValue>(
        _ count: WritableKeyPath<PGStatistics.Counts, Count>, _ fields: inout Fields<Self>
    ) throws(WireError) {
        for index in groups.indices {
            groups[index].counts[keyPath: count] = try fields.derived(Count.self) {
                $0.groups[index].counts[keyPath: count]
            }
        }
    }

    /// The lowest version, from 18 on, that has all fields in use.
    private var neededVersion: UInt8 {
        if !backlogs.isEmpty { return 25 }
        if space != nil || groups.contains(where: { $0.counts.details != nil }) { return 24 }
        if !compression.isEmpty { return 23 }
        if latencies != nil || !recoveringMembers.isEmpty { return 22 }
        if !linkFaults.isEmpty { return 21 }
        return groups.contains { $0.counts.replicatedBytes > 0 || $0.counts.codedBytes != nil } ? 20 : 18
    }

    /// Deleted pools may still have data, so there can be more entries than pools. The newest pools are reported.
    private var reportedCompression: [PoolID: CompressionUsage] {
        let newest = Set(compression.keys.sorted().suffix(MonitorLimits.pools))
        return compression.filter { newest.contains($0.key) }
    }
}

/// An administrator's command: its words as typed after `nacre`, and options by name.
public struct CommandRequest: Hashable, Sendable, WireRecord {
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

    public init(fields: inout Fields<Self>) throws(WireError) {
        number = try fields.next(\.number)
        words = try fields.next(\.words, atMost: MonitorLimits.words, eachAtMost: MonitorLimits.word)
        arguments = try fields.words(\.arguments, atMost: MonitorLimits.words)
        input = try fields.next(\.input, atMost: MonitorLimits.input)
    }
}

/// The reply to a command.
public struct CommandReply: Hashable, Sendable, WireRecord {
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

    public init(fields: inout Fields<Self>) throws(WireError) {
        number = try fields.next(\.number)
        errno = try fields.next(\.errno)
        message = try fields.next(\.message, atMost: MonitorLimits.message)
        output = try fields.next(\.output, atMost: MonitorLimits.output)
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
