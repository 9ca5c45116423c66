import Wire

/// The monitors' persistent record of a file system.
package struct FileSystemRecord: Report, Hashable, Sendable {
    /// One incarnation of a metadata server.
    package struct Server: Codable, Hashable, Sendable {
        /// The server's client instance, which is blocklisted when the server is replaced.
        package var instance: UInt64
        package var name: String
        /// Where clients reach it, as `IP:PORT/NONCE`.
        package var address: String

        package init(instance: UInt64, name: String, address: String) {
            (self.instance, self.name, self.address) = (instance, name, address)
        }
    }

    /// The role of one active server. It has its own log, sessions and subvolumes.
    package struct Rank: Codable, Hashable, Sendable {
        /// The rank's server, and the epoch in which the server took over. Rank 0 keeps a failed server until a
        /// successor is assigned. Other ranks drop a failed server, so that clients ask the live ranks.
        package var server: Server?
        package var since: UInt32 = 0
        /// True once a server has been active. From then on, missing metadata is damage.
        package var isFormatted = false
        /// The address of the former server, if that server stopped responding without closing its connection.
        package var silentAddress: String?

        package init() {}
    }

    package static let rankLimit = 32
    /// In seconds.
    package static let sessionTimeouts: ClosedRange<UInt32> = 5...3600

    package var name: Name
    package var metadataPool: Int64
    package var dataPool: Int64
    /// A client that blocks another client is evicted after this many seconds of silence.
    package var sessionTimeout: UInt32 = 30
    /// The epoch of the last change.
    package var epoch: UInt32
    /// Never empty. A rank is added when a standby is available, and removed when the rank has no subvolumes.
    package var ranks = [Rank()]
    /// Ceph's `max_mds`.
    package var wantedRanks = 1

    package init(name: Name, metadataPool: PoolID, dataPool: PoolID, epoch: Epoch) {
        (self.name, self.epoch) = (name, epoch.rawValue)
        (self.metadataPool, self.dataPool) = (metadataPool.rawValue, dataPool.rawValue)
    }

    /// Ceph's `fscid`. The ids of pools are never reused.
    package var id: Int32 { Int32(truncatingIfNeeded: metadataPool) }

    /// How many ranks clients see.
    package var openRanks: Int { 1 + ranks.dropFirst().prefix(while: \.isFormatted).count }

    package func rank(of instance: UInt64) -> Int? { ranks.firstIndex { $0.server?.instance == instance } }
}
