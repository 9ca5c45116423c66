import ClusterMap
import Protocol
import Wire

/// What a monitor needs from its process: sessions, a disk, the time.
///
/// Confined to the monitor's event loop. No method may call back into the monitor before it returns.
package protocol MonitorProcess: AnyObject {
    /// A monotonic clock.
    var nowMilliseconds: UInt64 { get }
    /// The time of day, in seconds since 1970.
    var wallSeconds: UInt64 { get }
    /// The free percentage of the monitor's file system; nil without a file system.
    var diskFree: UInt8? { get }
    /// See `MonitorEnvironment.poolInspector`.
    var poolInspector: PoolInspector? { get }
    /// See `MonitorEnvironment.runInBackground`.
    func runInBackground(_ query: @escaping @Sendable () -> CommandReply, then done: @escaping (CommandReply) -> Void)
    /// Returns this many random bytes that cannot be predicted, for keys.
    func unguessable(_ count: Int) -> Bytes

    /// Opens a session with another monitor.
    func connect(toMonitor endpoint: Endpoint) -> SessionID
    /// Ends a session, whichever side opened it.
    func close(_ session: SessionID)
    /// Sends a message to a session. If the session is gone, the message is dropped.
    func send(_ message: MonitorMessage, to session: SessionID)

    /// Writes to the store that contains the log. Calls back later, when the write is durable. Writes reach the disk in
    /// the order of the calls, and so do the callbacks.
    func write(_ write: MonitorWrite, then stored: @escaping () -> Void)

    /// Sends a request. Calls back later, with the reason if it has failed.
    func callWebhook(_ request: WebhookRequest, then done: @escaping (WebhookFailure?) -> Void)

    /// Called with epochs that are committed and on this monitor's disk.
    func decided(_ entries: [MapLogEntry])
    /// Stops the monitor. The process exits with this reason, and stores and sends nothing more.
    func stop(because reason: String)
    /// Writes a line to the daemon's log.
    func logNotice(_ line: String)
}

extension MonitorProcess {
    /// There is no file system in a simulation.
    package var diskFree: UInt8? { nil }
    package var poolInspector: PoolInspector? { nil }
    package func runInBackground(
        _ query: @escaping @Sendable () -> CommandReply, then done: @escaping (CommandReply) -> Void
    ) { done(query()) }
    package func decided(_ entries: [MapLogEntry]) {}
    package func callWebhook(_ request: WebhookRequest, then done: @escaping (WebhookFailure?) -> Void) {}
}
