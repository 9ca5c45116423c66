import FileFormat
import FileStore
import Glibc
import Reports
import Wire

/// Snapshots, clones, and custom metadata.
extension SubvolumeCommand {
    func snapshotIndex(in subvolume: Subvolume) throws -> Int {
        let name = try nameArgument("snap_name")
        guard let index = subvolume.snapshots.firstIndex(where: { $0.name == name }) else {
            throw SnapshotManager.missingSnapshotError(name)
        }
        return index
    }

    /// Finds the subvolume that owns the requested snapshot. After an in-place restore, the older snapshots belong to a
    /// retained subvolume with the same name.
    func ownerOfSnapshot() throws -> Subvolume {
        let (present, name) = (try subvolume(), try nameArgument("snap_name"))
        return tree.subvolumes(named: present.name, in: present.group).first {
            $0.snapshots.contains { $0.name == name }
        }
            ?? present
    }

    /// As in Ceph, an existing snapshot is not an error, because drivers repeat the command.
    func createSnapshot() throws {
        let (subvolume, name) = (try requireCompleteSubvolume(), try nameArgument("snap_name"))
        guard !subvolume.snapshots.contains(where: { $0.name == name }) else { return }
        _ = try core.snapshots.takeSnapshot(name, of: subvolume, by: operation)
        core.snapshots.announceSnapshots(of: subvolume.id)
    }

    func removeSnapshot() throws {
        let subvolume = try ownerOfSnapshot()
        try core.snapshots.removeSnapshot(try nameArgument("snap_name"), of: subvolume, by: operation)
        core.snapshots.announceSnapshots(of: subvolume.id)
    }

    func snapshotInfo() throws -> CephReport {
        let subvolume = try ownerOfSnapshot(), snapshot = subvolume.snapshots[try snapshotIndex(in: subvolume)]
        let clones = tree.pendingClones(of: snapshot, in: subvolume).map { ["name": $0.name] as JSONFields }
        let fields: JSONFields = [
            "created_at": Self.formatTime(snapshot.created), "data_pool": dataPool,
            "has_pending_clones": clones.isEmpty ? "no" : "yes",
        ]
        return CephReport(clones.isEmpty ? fields : fields.with(["pending_clones": clones]))
    }

    /// Creates a clone, and migrates it to the rank that owns the source. That rank copies the files. The clone gets as
    /// many inode ranges as the source, so each inode keeps its index.
    func clone(to rank: Int) throws -> Outcome {
        let source = try source ?? ownerOfSnapshot(), snapshot = source.snapshots[try snapshotIndex(in: source)]
        let (name, group) = (
            try nameArgument("target_sub_name"), try nameArgument("target_group_name", default: Self.defaultGroup)
        )
        let isInPlace = (name, group) == (source.name, source.group)
        if let state = findAssignment(name, in: group)?.state
            ?? find(name, in: group).map({ RankAssignment.Summary($0).state })
        {
            guard isInPlace, state == .retained else {
                let advice = isInPlace ? ": to restore it, first remove it with --retain-snapshots" : ""
                throw FileError(EEXIST, "subvolume '\(name)' exists already" + advice)
            }
            guard core.environment.level.supports(.restoredSubvolumes) else {
                throw FileError(
                    ENOTSUP, "restoring a subvolume in place needs a newer format level: finish the upgrade")
            }
        }
        if !isInPlace { try checkSpaceForClone(inGroup: group) }
        let root = Inode(mode: S_IFDIR | 0o700, uid: 0, gid: 0, time: core.environment.wallNanoseconds)
        let path = arguments["path"] ?? (isInPlace ? source.formerPath : nil)
        var clone = try add(name, to: group, at: path, root: root, isIsolated: !source.namespace.isEmpty)
        // An in-place restore keeps the old pool namespace, because the clients' existing keys grant access to that
        // namespace.
        if isInPlace { (clone.namespace, clone.values) = (source.namespace, source.values) }
        (clone.state, clone.source) = (.cloning, Subvolume.Source(subvolume: source.id, snap: snapshot.id))
        (clone.quotaBytes, clone.quotaFiles) = (source.quotaBytes, source.quotaFiles)
        clone.ranges += try source.ranges.dropFirst().map { _ in try tree.allocateRange() }
        try tree.put(clone)
        core.subvolumeWorker.scheduleJob(clone.id)
        return try core.balancer.assign(new: clone.id, to: rank)
    }

    func cloneStatus() throws -> CephReport {
        let clone = try subvolume("clone_name")
        guard let origin = clone.source else {
            // Manila deletes a share only if it finds the text "not allowed on subvolume".
            throw FileError(ENOTSUP, "this command is not allowed on subvolume '\(clone.name)', which is not a clone")
        }
        let failure = clone.failure == EINTR ? "canceled" : "failed"
        var status: JSONFields = [
            "state": clone.state == .cloning ? "in-progress" : clone.state == .failed ? failure : "complete"
        ]
        if clone.state == .cloning || clone.state == .failed, let source = tree.subvolumes[origin.subvolume] {
            let fields: JSONFields = [
                "volume": core.fileSystem?.name, "subvolume": source.name,
                "group": source.group == Self.defaultGroup ? nil : source.group,
                "snapshot": source.snapshots.first { $0.id == origin.snap }?.name,
            ]
            status = status.with(["source": fields])
        }
        // Ceph puts `failure` inside `status`, but go-ceph expects it at the top level.
        let reason = clone.failure.map { ["errno": "\($0)", "errstr": String(cString: strerror($0))] as JSONFields }
        return CephReport(["status": status.with(["failure": reason]), "failure": reason] as JSONFields)
    }

    func unfinishedClone() throws -> Subvolume {
        let clone = try subvolume("clone_name")
        guard clone.state == .cloning else { throw FileError(EINVAL, "clone '\(clone.name)' is not being copied") }
        return clone
    }

    func cancelClone() throws {
        try tree.update(subvolume: try unfinishedClone().id) { ($0.state, $0.failure) = (.failed, EINTR) }
    }

    /// The subvolume of a command on metadata, and where it keeps these values.
    func metadata(for command: Substring) throws -> (Subvolume, WritableKeyPath<Subvolume, [String: String]>) {
        guard command.contains("snapshot") else { return (try subvolume(), \.values) }
        let subvolume = try ownerOfSnapshot()
        return (subvolume, \.snapshots[try snapshotIndex(in: subvolume)].values)
    }

    private var key: String { (arguments["key_name"] ?? "").lowercased() }

    func existingKey(in values: [String: String]) throws -> String {
        guard values[key] != nil else { throw FileError(ENOENT, "key '\(Text.short(key))' does not exist") }
        return key
    }

    /// `metadata set`, `get`, `ls` and `rm`, of a subvolume or of a snapshot. As in Ceph, keys are in lower case.
    func executeMetadata(_ command: Substring) throws -> CephReport? {
        let (owner, path) = try metadata(for: command)
        var subvolume = owner
        if command.hasSuffix(" ls") {
            return CephReport(
                JSONFields(subvolume[keyPath: path].sorted { $0.key < $1.key }.map { ($0.key, $0.value) }))
        }
        if command.hasSuffix(" set") {
            subvolume[keyPath: path][key] = arguments["value"] ?? ""
            guard subvolume.json().count <= FileLimits.subvolumeRecord else {
                throw FileError(
                    E2BIG,
                    "the values of a subvolume and its snapshots may have \(FileLimits.subvolumeRecord) bytes: remove some"
                )
            }
        } else {
            let value = subvolume[keyPath: path].removeValue(forKey: try existingKey(in: owner[keyPath: path])) ?? ""
            if command.hasSuffix(" get") { return Self.textReport(value) }
        }
        try tree.put(subvolume)
        return nil
    }
}
