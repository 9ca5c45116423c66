import Authentication
import ClusterMap
import Protocol
import SecureTransport
import Wire

/// The peer at the other end of a session, as the handshake identified it.
package struct MonitorPeer: Hashable, Sendable {
    /// The kind of peer.
    package enum Role: Hashable, Sendable {
        /// An OSD's daemon.
        case osd(OSDID)
        /// A client, a gateway or an administrator's command.
        case client
        /// Another monitor.
        case monitor
    }

    /// The kind of peer.
    package var role: Role
    /// The peer's self-reported name, for the log. With the incarnation, it identifies one process.
    package var name: String
    /// Distinguishes this incarnation of the peer from others. Command IDs are unique only within an incarnation.
    package var incarnation: UInt64
    /// The peer's authenticated identity; nil if it was admitted without authentication.
    package var authenticatedPeer: AuthenticatedPeer?
    /// The newest format level that the peer can read.
    package var level: FormatLevel
    /// The IP address that its connection comes from; nil if a monitor of an earlier release has forwarded it.
    package var host: String?

    package init(
        role: Role, name: String, incarnation: UInt64, authenticatedPeer: AuthenticatedPeer? = nil,
        level: FormatLevel = .newest, host: String? = nil
    ) {
        self.host = host
        self.level = level
        self.authenticatedPeer = authenticatedPeer
        self.role = role
        self.name = name
        self.incarnation = incarnation
    }

    /// The OSD, or nil for any other peer.
    package var osd: OSDID? {
        if case .osd(let id) = role { id } else { nil }
    }
}

/// What a monitor needs from the process around it: sessions, the map log, the time.
///
/// Confined to the monitor's event loop. No method may call back into the core before it returns.
package protocol MonitorEnvironment: AnyObject {
    /// A monotonic clock.
    var nowMilliseconds: UInt64 { get }
    /// The time of day, in seconds since 1970.
    var wallSeconds: UInt64 { get }

    /// Returns this many random bytes that cannot be predicted, for keys.
    func unguessable(_ count: Int) -> Bytes

    /// Sends a message to a session. If the session is gone, the message is dropped.
    func send(_ message: MonitorMessage, to session: SessionID)

    /// Proposes the next epoch. When it is durable, the core's `committed` is called. The core proposes nothing else
    /// before that. With several voting monitors, an epoch is durable when a majority has it.
    func propose(_ entry: MapLogEntry)

    /// The stored increments after `epoch`, in order and without a gap: as many as fit into one map update, at least
    /// one if there is any. None when the store has failed; the monitor then ends.
    func increments(after epoch: Epoch) -> [Bytes]

    /// The stored increment of an epoch from 2 on; nil when the store failed.
    func increment(_ epoch: Epoch) -> Bytes?

    /// The checksum of an epoch's map, if the epoch is dropped. It then has no increment.
    func checksum(ofDropped epoch: Epoch) -> UInt32?

    /// A much later full map up to which no PG has moved since `epoch`; nil if there is none. There is one if the next
    /// epoch is dropped.
    func skipTarget(from epoch: Epoch) -> (epoch: Epoch, map: Bytes)?

    /// The encoded first map of the cluster.
    func firstMap() -> Bytes

    /// The map of an earlier epoch; nil if it is dropped, or cannot be read.
    func storedMap(_ epoch: Epoch) -> OSDMap?

    /// A trusted peer knows an epoch that the map log lacks. The monitor serves no client until it has learned that
    /// epoch.
    func recordMissingEpoch(_ epoch: Epoch, knownBy peer: String)

    /// Stops the monitor. The process exits with this reason, and stores and sends nothing more.
    func stop(because reason: String)

    /// Writes a line to the daemon's log.
    func logNotice(_ line: String)

    /// Computes a reply on another thread, and calls back on the loop. Without threads, it calls back at once.
    func runInBackground(_ query: @escaping @Sendable () -> CommandReply, then done: @escaping (CommandReply) -> Void)

    /// Nil where no images exist, as in a simulation.
    var poolInspector: PoolInspector? { get }

    /// The monitors, with and without a vote.
    var monitors: [QuorumMember] { get }
    /// Whether a monitor has reported that it has an epoch.
    func isKnown(_ epoch: Epoch, by monitor: MonitorRecord) -> Bool
}

extension MonitorEnvironment {
    package var poolInspector: PoolInspector? { nil }
    package func runInBackground(
        _ query: @escaping @Sendable () -> CommandReply, then done: @escaping (CommandReply) -> Void
    ) { done(query()) }
    /// By default, there are no other monitors.
    package var monitors: [QuorumMember] { [] }
    package func isKnown(_ epoch: Epoch, by monitor: MonitorRecord) -> Bool { true }

    package func storedMap(_ epoch: Epoch) -> OSDMap? { nil }
    package func checksum(ofDropped epoch: Epoch) -> UInt32? { nil }
    package func increment(_ epoch: Epoch) -> Bytes? { increments(after: epoch.previous).first }
}

extension MonitorEnvironment {
    /// Uses the system's random numbers. An environment whose runs must be reproducible provides its own.
    package func unguessable(_ count: Int) -> Bytes { .unguessable(count) }
}
