import Wire

/// A metadata server's report to the monitors, sent as the input file of `mds beacon`. The leader answers when it has
/// changes for the server, or after a second. The server then sends the next beacon.
package struct MetadataBeacon: Report, Sendable {
    package static let words = ["mds", "beacon"]
    /// The command with which one rank calls another. The argument `rank` is the target, and `words` is the command to
    /// run there.
    package static let callCommand = ["mds", "call"]

    package enum State: String, Codable, Sendable { case standby, replay, reconnect, active, stopping }

    package enum Check: String, Codable, Sendable {
        case lateRelease = "MDS_CLIENT_LATE_RELEASE"
        case recall = "MDS_CLIENT_RECALL"
        case damage = "MDS_DAMAGE"
        case slowMetadata = "MDS_SLOW_METADATA_IO"
    }

    package struct Problem: Codable, Hashable, Sendable {
        package var check: Check
        package var line: String

        package init(_ check: Check, _ line: String) { (self.check, self.line) = (check, String(line.prefix(1000))) }
    }

    package struct Statistics: Codable, Sendable {
        package var clients = 0
        package var capabilities = 0
        /// The requests that were answered since the start, and those that wait now.
        package var requests: UInt64 = 0
        package var waitingRequests = 0
        package var cacheBytes = 0
        package var files: UInt64 = 0
        package var bytes: UInt64 = 0
        /// The subvolumes whose files are being deleted.
        package var removals = 0
        /// Descriptions of clients that are blocked by other clients.
        package var waits: [String] = []

        package init() {}

        /// The metrics of two ranks together. Most clients have a session at each.
        package func adding(_ other: Statistics) -> Statistics {
            var sum = self
            (sum.clients, sum.capabilities) = (max(clients, other.clients), capabilities &+ other.capabilities)
            (sum.requests, sum.waitingRequests) = (requests &+ other.requests, waitingRequests &+ other.waitingRequests)
            (sum.files, sum.bytes) = (files &+ other.files, bytes &+ other.bytes)
            (sum.cacheBytes, sum.waits) = (cacheBytes &+ other.cacheBytes, waits + other.waits)
            sum.removals &+= other.removals
            return sum
        }
    }

    /// A command that the monitors pass on: an administrator's to rank 0, or a call between ranks.
    package struct Command: Codable, Sendable {
        package var id: UInt64
        package var words: String
        package var arguments: [String: String]

        package init(id: UInt64, words: String, arguments: [String: String]) {
            (self.id, self.words, self.arguments) = (id, words, arguments)
        }
    }

    package struct CommandResult: Codable, Sendable {
        package var id: UInt64
        package var errno: Int32
        package var message: String
        package var report: CephReport?

        package init(id: UInt64, errno: Int32 = 0, message: String = "", report: CephReport? = nil) {
            (self.id, self.errno, self.message, self.report) = (id, errno, message, report)
        }
    }

    package struct Reply: Report, Sendable {
        /// The newest epoch of the cluster.
        package var epoch: UInt32
        /// The file system that this server must serve; nil for a standby.
        package var fileSystem: FileSystemRecord?
        /// True while an OSD, or a pool of the file system, is full.
        package var isFull = false
        /// The encoded `ServiceKeys` that open clients' tickets; empty until authentication is prepared.
        package var keys: [UInt8] = []
        package var requiresAuth = true
        package var commands: [Command] = []

        package init(epoch: Epoch) { self.epoch = epoch.rawValue }
    }

    package var server: FileSystemRecord.Server
    package var state = State.standby
    /// `epoch` in the server's copy of its `FileSystemRecord`; 0 for a standby.
    package var knownEpoch: UInt32 = 0
    /// The ids of the commands that the server is executing.
    package var running: [UInt64] = []
    package var results: [CommandResult] = []
    /// From rank 0: all subvolumes belong to ranks below this one.
    package var usedRanks = FileSystemRecord.rankLimit
    package var problems: [Problem] = []
    package var statistics = Statistics()

    package init(server: FileSystemRecord.Server) { self.server = server }
}
