import CephWire
import FileStore
import Protocol
import Reports
import Wire

/// The I/O of a `MetadataCore`. All calls and callbacks happen on one thread. Callbacks are never synchronous, and each
/// is followed by `MetadataCore.endTurn`.
package protocol ServerEnvironment: StoreEnvironment {
    func send(_ message: CephMessage, to connection: SessionID)
    /// Closes a connection without calling `MetadataCore.closed`.
    func close(_ connection: SessionID)
    func setReading(_ isReading: Bool, from connection: SessionID)

    /// Executes steps on an object of the data pool. Calls back with an errno and the outputs.
    func perform(_ steps: [ObjectOperation], onData object: DataObject, then: @escaping (Int32, [Bytes]) -> Void)
    /// Lists one page of the data pool. The names include their namespaces. `next` is the position of the next page, or
    /// nil at the end.
    func listData(
        from position: ListingPosition, prefix: String, at snap: SnapID,
        then: @escaping (Int32, [ObjectName], _ next: ListingPosition?) -> Void)
    /// Sends a command to a rank. The rank may still execute it after a timeout.
    func call(
        rank: Int, _ command: String, _ arguments: [String: String],
        then: @escaping (MetadataBeacon.CommandResult) -> Void)
    /// Calls back with true if the host neither accepts nor refuses a connection.
    func probeHost(of address: CephAddress, then: @escaping (_ isSilent: Bool) -> Void)
    /// Calls back with a new snap id of the data pool, or with nil.
    func createSnap(then: @escaping (UInt64?) -> Void)
    /// Calls back with true if the snap id is removed.
    func removeSnap(_ id: UInt64, then: @escaping (Bool) -> Void)
    /// Blocklists a client, and retries until that succeeds. Calls back with the epoch that has the entry.
    func blocklist(_ address: CephAddress, then: @escaping (UInt32) -> Void)
    /// Whether the newest known map blocklists a client.
    func isBlocklisted(_ address: CephAddress) -> Bool
    var level: FormatLevel { get }

    /// Asks for a call of `MetadataCore.endTurn` soon, after other events.
    func requestTurn()
    /// Asks for an early beacon, to report a new state or the result of a command.
    func requestBeacon()
    /// The time of day, in nanoseconds since 1970.
    var wallNanoseconds: UInt64 { get }
    /// A number that clients cannot predict.
    func random() -> UInt64
    func log(_ line: String)
}

/// An object of the data pool, and the snapshots that a request for it refers to.
package struct DataObject {
    package var name: String
    package var namespace: Name
    package var context: SnapContext
    package var snap: SnapID

    /// Its name with its namespace, as listings show it.
    package var fullName: String {
        namespace.isEmpty ? name : namespace.text + String(Unicode.Scalar(ObjectName.namespaceSeparator)) + name
    }
}

/// The limits that protect a server from its clients.
package struct ServerLimits: Sendable {
    package var store = RowStoreLimits()
    /// A client with more capabilities is asked to release some, and gets no new ones from `readdir`.
    package var recallAbove = 500_000
    /// `capabilities` is the maximum number of capabilities per client. Once all clients together hold
    /// `totalCapabilities`, the maximum per client drops to `fairShare`.
    package var (capabilities, totalCapabilities, fairShare) = (1_000_000, 2_000_000, 10_000)
    /// A client is evicted if its queued incoming and outgoing messages exceed this size.
    package var queuedBytes = 256 << 20
    /// A client is evicted if its pending requests and unacknowledged results exceed this number.
    package var openRequests = 100_000
    package var sessions = 16384
    /// The maximum number of file locks of one client.
    package var locks = 100_000
    /// The size of the objects that carry a subvolume to another rank.
    package var migrationPartBytes = 1 << 20
    /// A coherence rule to disable. Only the simulation sets this, to prove that it detects violations.
    package var omittedRule: CoherenceRule?

    package init() {}
}
