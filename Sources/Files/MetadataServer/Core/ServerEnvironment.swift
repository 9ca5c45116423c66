import CephWire
import FileStore
import Protocol
import Reports
import Wire

/// What a `MetadataCore` needs from the world. All calls and callbacks happen on one thread. Callbacks come later, never
/// within the call, and each is followed by `MetadataCore.endTurn`.
package protocol ServerEnvironment: StoreEnvironment {
    func send(_ message: CephMessage, to connection: SessionID)
    /// Closes a connection without calling `MetadataCore.closed`.
    func close(_ connection: SessionID)
    func setReading(_ isReading: Bool, from connection: SessionID)

    /// Executes steps on an object of the data pool. Calls back with an errno and the outputs.
    func perform(_ steps: [ObjectOperation], onData object: DataObject, then: @escaping (Int32, [Bytes]) -> Void)
    /// Calls back with an errno and some names of the data pool's objects, with their namespaces. `next` is where to go
    /// on, or nil at the end.
    func listData(
        from position: ListingPosition, prefix: String, at snap: SnapID,
        then: @escaping (Int32, [ObjectName], _ next: ListingPosition?) -> Void)
    /// Has a rank execute a command. It may do so even if the result says that it has not answered, and even later.
    func call(
        rank: Int, _ words: String, _ arguments: [String: String],
        then: @escaping (MetadataBeacon.CommandResult) -> Void)
    /// Calls back with true if the host of an address does not even refuse a connection.
    func probeHost(of address: CephAddress, then: @escaping (_ isSilent: Bool) -> Void)
    /// Calls back with a new snap id of the data pool, or with nil.
    func createSnap(then: @escaping (UInt64?) -> Void)
    /// Calls back with true if the snap id is removed.
    func removeSnap(_ id: UInt64, then: @escaping (Bool) -> Void)
    /// Makes all OSDs refuse a client. Calls back with the epoch from which they do, however long that takes.
    func blocklist(_ address: CephAddress, then: @escaping (UInt32) -> Void)
    /// Whether the newest known map blocklists a client.
    func isBlocklisted(_ address: CephAddress) -> Bool
    var level: FormatLevel { get }

    /// Asks for a call of `MetadataCore.endTurn` soon, after other events.
    func requestTurn()
    /// The monitors should hear soon of a new state, or of the result of a command.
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
    package var store = StoreLimits()
    /// Above so many capabilities a client is asked to release some, and its listings come without any.
    package var recallAbove = 500_000
    /// A client with so many gets no more. Once the server has `totalCapabilities`, that applies from `fairShare` on.
    package var (capabilities, totalCapabilities, fairShare) = (1_000_000, 2_000_000, 10_000)
    /// A client is evicted if more bytes of its messages wait, in both directions together.
    package var queuedBytes = 256 << 20
    /// A client is evicted if it has more requests that wait, or more results that it has not confirmed.
    package var openRequests = 100_000
    package var sessions = 16384
    /// The locks of one client.
    package var locks = 100_000
    /// The size of the objects that carry a subvolume to another rank.
    package var movePartBytes = 1 << 20
    /// Only for the negative controls of the simulation.
    package var omittedRule: CoherenceRule?

    package init() {}
}
