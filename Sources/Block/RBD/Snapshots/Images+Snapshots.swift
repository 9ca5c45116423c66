import Protocol
import RADOS
import Wire

extension Images {
    /// Restores an image to its state at a snapshot, including its size, and returns the sizes before and after. Throws
    /// EBUSY, naming the clients, while it is open somewhere, ENOENT when there is no such snapshot.
    ///
    /// During this, the header says so, and the image cannot be opened. If the command is interrupted, it must be
    /// repeated to complete it. The cost depends on the data that exists now and that existed then. Each object changes
    /// in one step.
    ///
    /// A client that had the image open when its watch expired is permanently blocklisted, also from all other images,
    /// because it may only have been suspended, with writes in transit.
    @discardableResult
    public func rollBack(
        _ name: Name, to snapshotName: Name, progress: Progress? = nil
    ) async throws(RBDError) -> (before: ByteCount, after: ByteCount) {
        try await SnapshotRollback(of: name, in: store, to: snapshotName, progress: progress)
            .run(keeping: UndoTerm.current(for: store))
    }

    /// The snapshots of an image, the oldest first.
    public func snapshots(of name: Name) async throws(RBDError) -> [ImageSnapshot] {
        try await info(name).header.snapshots.filter { !$0.isHidden && !$0.isTemporary }
    }

    /// Makes a snapshot. Throws EEXIST when there is one with this name.
    ///
    /// It contains all changes that were answered before the call, and none that are started after it has returned. The
    /// header gets the snapshot in one guarded request. Then the command waits for all clients that have the image open
    /// (`notifyWriters`). From then on, they send the snapshot with their writes, and none of their earlier writes is
    /// in progress. If a client is alive and does not answer, this fails (ETIMEDOUT, with its name), and the snapshot
    /// is removed again. If several clients write while the snapshot is made, it may contain their writes in a
    /// different order than they were acknowledged.
    @discardableResult
    public func createSnapshot(
        _ snapshotName: Name, of name: Name, progress: Progress? = nil
    ) async throws(RBDError) -> ImageSnapshot {
        try await ImageSnapshots(store).createSnapshot(snapshotName, of: name, progress: progress)
    }

    /// Removes a snapshot. Throws ENOENT when there is none with this name, EBUSY when it is protected. If clones need
    /// it, it is hidden, and removed together with the last of them.
    ///
    /// The header marks the snapshot as being removed, then the monitors remove it, then its entry is removed from the
    /// header. So after a crash the repeated command continues, and a snapshot that may have lost data cannot be opened
    /// any more. Clients that read it are cut off.
    public func removeSnapshot(_ snapshotName: Name, of name: Name) async throws(RBDError) {
        let info = try await info(name)
        try await removeSnapshot(find(snapshotName, info), of: info)
    }

    /// Removes a snapshot of an image that was already looked up, perhaps in the trash.
    public func removeSnapshot(_ snapshot: ImageSnapshot, of info: ImageInfo) async throws(RBDError) {
        try await ImageSnapshots(store).removeSnapshot(snapshot, of: info, keeping: UndoTerm.current(for: store))
    }

    /// The snapshot of this name. Throws ENOENT when there is none.
    public func find(_ snapshotName: Name, _ info: ImageInfo) throws(RBDError) -> ImageSnapshot {
        try ImageSnapshots(store).find(snapshotName, info)
    }

    /// Removes all snapshots of an image that are not protected. Throws EBUSY when some are.
    public func purgeSnapshots(of name: Name, progress: Progress? = nil) async throws(RBDError) {
        try await purgeSnapshots(of: info(name), progress: progress)
    }

    /// Removes the unprotected snapshots of an image that was already looked up, perhaps in the trash.
    public func purgeSnapshots(of info: ImageInfo, progress: Progress? = nil) async throws(RBDError) {
        try await ImageSnapshots(store).purgeSnapshots(
            of: info, keeping: UndoTerm.current(for: store), progress: progress)
    }

    /// Protects a snapshot against removal, or ends the protection. Throws EBUSY (if it is protected already) or EINVAL
    /// (if it is not protected).
    public func protectSnapshot(
        _ snapshotName: Name, of name: Name, _ isProtected: Bool
    ) async throws(RBDError) {
        try await ImageSnapshots(store).protectSnapshot(snapshotName, of: name, isProtected)
    }

    /// Protects or unprotects a snapshot of an image that was already looked up, perhaps in the trash.
    public func protectSnapshot(
        _ snapshot: ImageSnapshot, of info: ImageInfo, _ isProtected: Bool
    ) async throws(RBDError) {
        try await ImageSnapshots(store).protectSnapshot(snapshot, of: info, isProtected)
    }

    /// Renames a snapshot. Throws ENOENT when it does not exist, EEXIST when the new name is taken. This needs the
    /// image's `ChangeLease`, so that no snapshot with the same name is made in the meantime.
    public func renameSnapshot(_ snapshotName: Name, of name: Name, to other: Name) async throws(RBDError) {
        try await ImageSnapshots(store).renameSnapshot(snapshotName, of: name, to: other)
    }

    /// Limits how many snapshots an image may have; nil removes the limit. Throws ERANGE when it has more already.
    public func limitSnapshots(of name: Name, to limit: UInt64?) async throws(RBDError) {
        try await ImageSnapshots(store).limitSnapshots(of: name, to: limit)
    }

    /// Lets `body` copy a consistent view of an image, by passing it the name of a temporary snapshot. If none can be
    /// made, `body` gets nil and copies the live image. `report` then receives the reason if a client may be writing.
    public static func withConsistentView<Result>(
        _ name: Name, in pool: RADOSPool, report: (String) -> Void, _ body: (Name?) async throws -> Result
    ) async throws -> Result {
        try await ConsistentView(ImageStore(pool: pool)).withTemporarySnapshot(name, in: pool, report: report, body)
    }
}

// Former names, which programs may still use.
extension Images {
    @available(*, deprecated, renamed: "withConsistentView(_:in:report:_:)")
    public static func atOneMoment<Result>(
        _ name: Name, in pool: RADOSPool, report: (String) -> Void, _ body: (Name?) async throws -> Result
    ) async throws -> Result {
        try await withConsistentView(name, in: pool, report: report, body)
    }
}
