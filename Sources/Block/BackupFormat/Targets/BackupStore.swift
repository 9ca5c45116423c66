import Wire

/// The files or objects of a target. Names are relative to the target, and have `/` between folders.
///
/// A call that throws may still take effect, even later.
package protocol BackupStore: Sendable {
    /// The first `count` bytes, or all if there are fewer; nil if the name does not exist. If the name has several
    /// versions, this reads the oldest.
    func read(_ name: String, first count: Int) async throws -> Bytes?
    /// Stores bytes under a name that nobody else writes. A failure may leave a partial object.
    func write(_ bytes: Bytes, as name: String) async throws
    /// Creates the object atomically and durably. Returns false if it already exists.
    func createExclusively(_ name: String, with bytes: Bytes) async throws -> Bool
    /// The names of the files and folders directly in a folder, in any order; none if it does not exist.
    func list(_ folder: String) async throws -> [String]
    /// Removes all versions of a name, if it exists. False if it is still locked.
    func remove(_ name: String) async throws -> Bool
    /// Removes a folder if it is empty.
    func removeFolder(_ folder: String) async throws
    /// Makes the directory entries of these folders durable.
    func sync(_ folders: [String]) async throws
}

/// How a bucket protects its objects.
package struct Protection: Hashable, Sendable {
    /// True if a name can have several versions.
    package var isVersioned: Bool
    /// For how long object lock keeps a new object; nil without a default retention.
    package var retentionSeconds: UInt64?

    package init(isVersioned: Bool = false, retentionSeconds: UInt64? = nil) {
        (self.isVersioned, self.retentionSeconds) = (isVersioned, retentionSeconds)
    }
}
