import ClusterMap
import KeyValueStore
import ObjectClass
import ObjectStore
import PlacementGroup
import Protocol
import Wire

/// What an OSD needs from the process around it: its store, sessions, the monitor and the time. In production, this is
/// a shell over SwiftNIO; in the simulation, a virtual network and virtual disks.
public protocol OSDEnvironment: AnyObject {
    associatedtype Device: BlockDevice
    associatedtype Keys: KeyValueStore

    var store: ObjectStore<Device, Keys> { get }
    /// The object classes that requests can call.
    var classes: ObjectClasses { get }
    /// The heartbeat interval and the failure timeouts.
    var times: FailureTimeouts { get }
    /// The PGs' log sizes and batch sizes.
    var tuning: PGTuning { get }
    /// A monotonic clock.
    var nowMilliseconds: UInt64 { get }
    /// The monotonic clock in microseconds.
    var nowMicroseconds: UInt64 { get }
    /// The time of day, in nanoseconds since 1970.
    var wallNanoseconds: UInt64 { get }
    /// The seconds by which the local time is ahead of UTC.
    var utcOffset: Int { get }

    /// The host's memory in bytes; nil leaves the store's cache sizes unchanged.
    var hostMemory: UInt64? { get }
    /// The total time for which the OSD's thread has run or waited for a processor.
    var runnableMicroseconds: UInt64 { get }
    /// True if the kernel describes the OSD's disk as a hard disk.
    var isDiskRotational: Bool { get }

    /// Image statistics of Ceph clients. See `OSDStatistics.images`.
    var imageUse: Bytes { get }

    /// Sends a message; it is dropped if the session is gone.
    func send(_ message: Message, to session: SessionID)
    /// Sends a reply to one of Nacre's clients. Its only output consists of these pieces.
    func send(_ reply: OperationReply, output pieces: [Bytes], to session: SessionID)
    /// Sends the same message on several sessions, encoding it once.
    func send(_ message: Message, to sessions: [SessionID])
    /// Opens a session to another OSD. Returns at once; the session connects, and reconnects, by itself.
    func connect(to endpoint: Endpoint, osd: OSDID, incarnation: UInt64) -> SessionID
    func close(_ session: SessionID)
    /// What TCP knows about a session; nil if it does not use TCP now. This costs a system call.
    func transportState(of session: SessionID) -> TransportState?
    /// True while not even the kernel at the other end of a session answers. For sessions that this OSD opened.
    func isHostSilent(_ session: SessionID) -> Bool
    /// Stops reading from a session that a peer opened to this OSD, or resumes it; a few more messages may arrive after
    /// a stop.
    func setReading(_ isReading: Bool, from session: SessionID)
    /// Schedules another call of `endOfTurn` soon, even if no event arrives.
    func requestTurn()
    func sendToMonitor(_ message: MonitorMessage)
    /// Ends the process with this reason. The OSD replays its journal at the next startup.
    func stop(because reason: String)
    /// Logs an informational line.
    func logNotice(_ text: String)
    /// Logs a line about a problem for the administrator.
    func warn(_ text: String)
    /// Schedules a call of the core's `pauseEnded` with these values, after the delay.
    func endPause(_ number: UInt32, for pg: PGSlot, afterMilliseconds: UInt64)
    /// Reports that something rare has happened; tests count these.
    func occurred(_ branch: RareBranch)
}

extension OSDEnvironment {
    /// For environments whose clock has no smaller unit.
    public var nowMicroseconds: UInt64 { nowMilliseconds * 1000 }
    /// For environments that run no service.
    public var classes: ObjectClasses { .standard }
    /// For simulations.
    public var hostMemory: UInt64? { nil }
    public var runnableMicroseconds: UInt64 { 0 }
    public var isDiskRotational: Bool { false }
    public var utcOffset: Int { 0 }
    public func transportState(of session: SessionID) -> TransportState? { nil }
    public func isHostSilent(_ session: SessionID) -> Bool { false }
    /// For environments that Ceph clients do not reach.
    public var imageUse: Bytes { .empty }
    /// For environments that do not encode messages.
    public func send(_ reply: OperationReply, output pieces: [Bytes], to session: SessionID) {
        var reply = reply
        reply.outputs = [Bytes(joining: pieces)]
        send(.operationReply(reply), to: session)
    }
}

/// The peer at the other end of a session that was opened to this OSD.
public enum PeerName: Hashable, Sendable {
    case osd(OSDID, incarnation: UInt64)
    case client(String)
}

/// The limits of an OSD, in one place. Those that administrators can change are in `DaemonOption`.
public enum OSDLimits {
    /// The maximum number of damaged copies that an OSD names in its log.
    static let maxLoggedRepairs: UInt64 = 10
    /// How many messages of other OSDs may wait for an interval that this OSD's map has not reached yet.
    public static let maxEarlyMessages = 65536
    /// Milliseconds that a client may wait for an epoch that does not arrive, before its session ends.
    public static let mapWaitTimeoutMilliseconds: UInt64 = 60_000
    /// Bytes of waiting client requests above which some clients are throttled. This is more than a client has in
    /// flight on one pool.
    public static let maxWaitingRequestBytes = 512 << 20
    /// The minimum bytes charged for a waiting request, so that `maxWaitingRequestBytes` is reached before a PG
    /// refuses requests.
    public static let minBytesPerWaitingRequest = 64 << 10
    /// For each entity, the number of client instances whose owner an OSD remembers.
    public static let maxInstancesPerEntity = 65536
    /// Milliseconds between two reports to the monitor.
    public static let statisticsInterval: UInt64 = 1000
    /// Milliseconds between two full reports, which include unchanged PGs.
    public static let fullStatisticsInterval: UInt64 = 15_000
    /// An OSD that gets this many epochs between two ticks is still catching up. Monitors cannot sustain this rate:
    /// while they store an epoch, they batch all new changes into the next.
    public static let catchUpEpochs = 64
    /// Milliseconds after which the boot message is resent if the map does not show the OSD up.
    public static let bootRetryMilliseconds: UInt64 = 2000
    /// Milliseconds of uptime after which an OSD that is wrongly marked down may boot again at once.
    public static let stableUptime: UInt64 = 60_000
    /// The boot delay in milliseconds after a shorter uptime. It starts at `first` and doubles each time.
    public static let rejoinBackoff = (first: UInt64(1000), longest: UInt64(300_000))
    /// How many heartbeats of a round are padded, and to how many bytes at most: those of a jumbo frame.
    static let paddedHeartbeats = 4
    static let longestPadding: UInt32 = 9000
    /// Milliseconds after which an unanswered `up_thru` request is resent.
    public static let upThruRetryMilliseconds: UInt64 = 1000
    public static let maxConcurrentPGRemovals = 1
    /// Clients count as busy at this rate.
    public static let busyOperationsPerSecond = 20
    /// Bytes that a deep scrub reads at a time while clients are busy, because their requests wait behind each read.
    static let busyScrubRead = 128 << 10
    /// The heartbeat delay in milliseconds at which a peer is reported as slow: Ceph's default, a twentieth of its
    /// grace.
    public static let slowPingMilliseconds: Double = 1000
    /// Milliseconds between two ticks of the PGs, in which they repeat messages that may have been lost.
    public static let pgTickMilliseconds: UInt64 = 1000
    /// Seconds that a new OSD looks for a monitor before it gives up. A monitor may start slowly on a busy machine.
    public static let registrationTimeoutSeconds: Int64 = 60
    /// Milliseconds for which a monitor's permission to convert the store lasts.
    static let conversionPermitMilliseconds: UInt64 = 2500
    /// The bytes that a busy OSD needs without its record caches, and with the caches of a small store.
    static let memoryWithoutCaches: UInt64 = 96 << 20
    static let typicalMemory: UInt64 = 160 << 20
    /// Bytes of data per byte of cache, at which the caches hold all records of a store.
    static let dataPerByteOfMemory: UInt64 = 512
    /// Bytes of client data that must still fit besides data in flight; otherwise the OSD counts as full.
    public static let headroomBytes = 4 << 20
}
