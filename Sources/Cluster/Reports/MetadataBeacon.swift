import Wire

/// What the monitors store of a file system.
package struct FileSystemRecord: Report, Hashable, Sendable {
    /// One run of a metadata server.
    package struct Server: Codable, Hashable, Sendable {
        /// Its client instance, which is blocklisted when it is replaced.
        package var instance: UInt64
        package var name: String
        /// Where clients reach it, as `IP:PORT/NONCE`.
        package var address: String

        package init(instance: UInt64, name: String, address: String) {
            (self.instance, self.name, self.address) = (instance, name, address)
        }
    }

    /// In seconds.
    package static let sessionTimeouts: ClosedRange<UInt32> = 5...3600

    package var name: Name
    package var metadataPool: Int64
    package var dataPool: Int64
    /// The seconds of silence after which a client is evicted, if another one waits for it.
    package var sessionTimeout: UInt32 = 30
    /// The epoch of the last change.
    package var epoch: UInt32
    /// The server that is or was active, and the epoch in which it took over.
    package var server: Server?
    package var serverSince: UInt32 = 0
    /// True once a server has created the metadata. From then on, missing metadata is damage.
    package var isFormatted = false

    package init(name: Name, metadataPool: PoolID, dataPool: PoolID, epoch: Epoch) {
        (self.name, self.epoch) = (name, epoch.rawValue)
        (self.metadataPool, self.dataPool) = (metadataPool.rawValue, dataPool.rawValue)
    }

    /// Ceph's `fscid`. The ids of pools are never reused.
    package var id: Int32 { Int32(truncatingIfNeeded: metadataPool) }
}

/// What a metadata server tells the monitors, as the input file of `mds beacon`. The leader answers when it has news
/// for the server, or after a second, and the server then sends the next beacon.
package struct MetadataBeacon: Report, Sendable {
    package static let words = ["mds", "beacon"]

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
        /// Which clients wait for which.
        package var waits: [String] = []

        package init() {}
    }

    /// An administrator's command that the monitors pass on to the active server.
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
        /// True while one of its pools, or an OSD, is full.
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
    package var problems: [Problem] = []
    package var statistics = Statistics()

    package init(server: FileSystemRecord.Server) { self.server = server }
}
