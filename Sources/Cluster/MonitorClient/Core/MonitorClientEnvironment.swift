import Authentication
import ClusterMap
import Messenger
import Protocol
import Wire

/// What a `MonitorClient` needs from the owner of the messenger. Everything happens on the owner's event loop.
public protocol MonitorClientEnvironment: AnyObject, SendableMetatype {
    /// Opens a session with a monitor; its events go to the client's methods of the same names.
    func connect(toMonitor endpoint: Endpoint) -> SessionID
    /// Ends a session that `connect` returned.
    func close(_ session: SessionID)
    func send(_ message: MonitorMessage, to session: SessionID)
    /// Calls the client's `timerFired(timer)` after a time. Timers are never cancelled; old ones are ignored.
    func setTimer(_ timer: MonitorClientTimer, milliseconds: Int)

    /// Delivers a newer map. There is at most one increment, because every epoch is reported; it leads from the map of
    /// the previous call to this one. Without an increment, the full map was fetched, and epochs may have been skipped.
    func newMap(_ map: OSDMap, increments: [OSDMap.Increment])
    /// A monitor is connected now (`true`; a daemon then announces itself again), or none is.
    func monitorReachable(_ isReachable: Bool)
    /// Delivers the result of a command, once per command.
    func commandEnded(_ number: UInt64, _ result: Result<CommandReply, MonitorClientError>)
    /// Delivers this program's settings, see `subscribeToSettings`.
    func settingsChanged(_ settings: DaemonSettings)
    /// The monitor refuses the boot that was announced, for this reason; only OSDs boot.
    func bootRefused(_ reason: String)
    /// The monitor allows an OSD to spend the next few seconds on converting its store to the newest format.
    func convertStore()
    /// The local map differs from the monitor's map of the same epoch. Returns true if the owner stops for that reason;
    /// otherwise the full map is fetched.
    func mapHasDiverged(_ reason: String) -> Bool
    /// All monitors refuse this program for a permanent reason, so waiting is useless. Repeated while this is so.
    func refusedByAll(_ reason: String)
    /// The monitors have no quorum. Repeated while this is so.
    func noQuorum(_ reason: String)
    /// Stores the keyring of this OSD for its next startup. False when that is not possible.
    func keep(keyring: String) -> Bool
    /// Rereads this program's key from its file; nil without one. Called when the current key is refused.
    func reloadKey() -> Keyring.Entry?
    /// Logs one line about a monitor that cannot be used, and why.
    func report(_ line: String)
}

extension MonitorClientEnvironment {
    /// A program without a deadline continues to try.
    public func refusedByAll(_ reason: String) {}
    /// A program without a deadline waits for a quorum.
    public func noQuorum(_ reason: String) {}
    /// Clients get their keys from administrators.
    public func keep(keyring: String) -> Bool { false }
    /// The key of a command does not change while it runs.
    public func reloadKey() -> Keyring.Entry? { nil }
    /// Settings arrive only after `subscribeToSettings`.
    public func settingsChanged(_ settings: DaemonSettings) {}
    /// Clients do not boot.
    public func bootRefused(_ reason: String) {}
    /// Clients have no store.
    public func convertStore() {}
    /// A client continues with the full map.
    public func mapHasDiverged(_ reason: String) -> Bool { false }
}

/// A timer of a `MonitorClient`.
public enum MonitorClientTimer: Hashable, Sendable {
    /// The attempt to reach a monitor at the current address has timed out.
    case attempt(UInt64)
    /// The other monitors have had time to reply since one reported that it has no quorum.
    case quorum
    /// It is time to check whether the monitor is alive.
    case livenessCheck(UInt64)
    /// Tickets have to be renewed.
    case tickets(UInt64)
    /// A command has timed out.
    case command(UInt64)
}

/// Why the monitors gave no reply; the text is one line and says what to do.
public struct MonitorClientError: Error, Hashable, CustomStringConvertible {
    public let description: String

    init(_ description: String) { self.description = description }
}
