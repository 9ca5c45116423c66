import Reports
import Wire

/// A tree with its own inode numbers, quota and snapshots. The root of a file system is subvolume 0.
package struct Subvolume: Report, Equatable, Sendable {
    package enum State: String, Codable, Sendable {
        case complete
        /// The server is copying the files from `source`.
        case cloning
        /// The copying has failed, or was cancelled.
        case failed
        /// The subvolume was removed, but its snapshots remain.
        case retained
        /// Its files are being deleted.
        case removing
    }

    package struct Snapshot: Codable, Equatable, Sendable {
        package var name: Name
        /// The snap id in the data pool.
        package var id: UInt64
        /// The snapshot contains the rows that were written before this generation.
        package var generation: UInt64
        package var created: UInt64
        package var values: [String: String] = [:]

        package init(name: Name, id: UInt64, generation: UInt64, created: UInt64) {
            (self.name, self.id, self.generation, self.created) = (name, id, generation, created)
        }
    }

    /// The snapshot that a clone is copied from.
    package struct Source: Codable, Equatable, Sendable {
        package var subvolume: UInt32
        package var snap: UInt64

        package init(subvolume: UInt32, snap: UInt64) { (self.subvolume, self.snap) = (subvolume, snap) }
    }

    /// The id is the number of the subvolume's first inode range.
    package var id: UInt32
    package var group: Name
    package var name: Name
    package var created: UInt64
    package var state = State.complete
    /// The subvolume's inode ranges. New files get their numbers from the last range.
    package var ranges: [UInt32]
    /// The namespace of its objects in the data pool.
    package var namespace: Name = ""
    /// 0 for no limit.
    package var quotaBytes: UInt64 = 0
    package var quotaFiles: UInt64 = 0
    /// Rises with each snapshot. A row records the generation in which it was written.
    package var generation: UInt64 = 0
    /// The oldest first.
    package var snapshots: [Snapshot] = []
    /// The generation of the temporary snapshot that `fs check` reads. That snapshot covers only metadata.
    package var checkedGeneration: UInt64?
    /// The sequence of the snap context.
    package var sequence: UInt64 = 1
    /// Snap ids that the monitors still have to remove.
    package var removedSnaps: [UInt64] = []
    /// True if a removed snapshot may have left history rows behind.
    package var needsTrim = false
    package var source: Source?
    /// The errno with which the copying has failed.
    package var failure: Int32?
    /// The custom metadata from `fs subvolume metadata set`.
    package var values: [String: String] = [:]
    /// The path components of the subvolume's root. Nil on rank 0, which has the parent directories.
    package var path: [[UInt8]]?
    /// The path that a retained subvolume had before its removal.
    package var formerPath: String?
    /// The sequence number of the last migration that was started or refused.
    package var lastMove: UInt64 = 0

    package init(id: UInt32, group: Name, name: Name, created: UInt64) {
        (self.id, self.group, self.name, self.created, ranges) = (id, group, name, created, [id])
    }

    package var root: InodeNumber { InodeNumber(range: id, index: 1) }

    /// True if the subvolume is no longer visible in the directory tree.
    package var isRemoved: Bool { state == .retained || state == .removing }

    /// The generation of the newest snapshot; 0 if there is none.
    package var newestGeneration: UInt64 { max(snapshots.last?.generation ?? 0, checkedGeneration ?? 0) }

    /// Whether any snapshot needs a row that was current from generation `written` to generation `last`.
    package func needs(rowOf written: UInt64, upTo last: UInt64) -> Bool {
        func sees(_ generation: UInt64) -> Bool { written < generation && generation <= last }
        return snapshots.contains { sees($0.generation) } || checkedGeneration.map(sees) == true
    }
}

/// The counters of a subvolume, which change with its files.
package struct Usage: Equatable, Sendable {
    package var bytes: UInt64 = 0
    /// The number of linked inodes, including the root.
    package var files: UInt64 = 0
    /// The next free inode index in the subvolume's last inode range.
    package var nextIndex = InodeNumber.indexes.lowerBound

    package init() {}

    package init(decoding value: Bytes) throws(WireError) {
        var reader = ByteReader(value)
        (bytes, files, nextIndex) = (try reader.readU64(), try reader.readU64(), try reader.readU32())
    }

    package var encoded: Bytes {
        .encoding(capacity: 20) { w in
            w.writeU64(bytes)
            w.writeU64(files)
            w.writeU32(nextIndex)
        }
    }
}

/// The stored part of a client's session, which survives a takeover.
package struct SessionRecord: Report, Sendable {
    /// A random number, which distinguishes the sessions of one client.
    package var token: UInt64
    /// A random number that clients never see. It signs the ids of the session's capabilities.
    package var secret: UInt64
    /// The address to blocklist.
    package var address: String
    package var entity: String
    /// The metadata that the client has sent, such as its host name.
    package var metadata: [String: String]
    /// True if the server has revoked rights without the client's confirmation, and the client might not know that yet.
    package var isStale: Bool?

    package init(token: UInt64, secret: UInt64, address: String, entity: String, metadata: [String: String]) {
        (self.token, self.secret, self.address, self.entity, self.metadata) = (token, secret, address, entity, metadata)
    }
}
