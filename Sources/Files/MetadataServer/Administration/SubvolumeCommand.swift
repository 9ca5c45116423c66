import FileFormat
import FileStore
import FileWire
import Glibc
import Reports
import Wire

/// One attempt to execute a subvolume command. The replies have the fields that ceph-csi reads.
struct SubvolumeCommand {
    let core: MetadataCore
    let arguments: [String: String]
    let operation: Operation
    /// The record of a clone's source, if another rank owns it.
    let source: Subvolume?

    enum Outcome {
        case done(CephReport?)
        /// Another rank has the subvolume.
        case remote(RankAssignment)
        /// The command completes when this subvolume has migrated.
        case migrating(UInt32, to: Int)
    }

    static let (volumes, defaultGroup): (Name, Name) = ("volumes", "_nogroup")
    static let cloneCommand = "fs subvolume snapshot clone"
    /// The commands that can change a `RankAssignment.Summary`.
    static let commandsThatChangeSummaries = ["create", "resize", "rm", "snapshot rm"].map { "fs subvolume " + $0 }
    /// The commands that can change the quota or the members of a group.
    static let commandsThatChangeGroupLimits = [
        "fs subvolumegroup create", "fs subvolumegroup resize", "fs subvolume create", "fs subvolume rm", cloneCommand,
    ]

    var tree: FileTree { core.tree }

    func execute(_ command: String, isPlanned: Bool) throws -> Outcome {
        if let pool = arguments["pool_layout"], !pool.isEmpty, pool != dataPool.text {
            throw FileError(EINVAL, "'\(Text.short(pool))' is not the data pool of the file system: give \(dataPool)")
        }
        let key = arguments["clone_name"] == nil ? "sub_name" : "clone_name"
        let assignment = arguments[key] == nil ? nil : findAssignment(try nameArgument(key), in: try groupName)
        if let assignment {
            guard !core.failedRanks.contains(assignment.rank) else {
                throw FileError(
                    EAGAIN,
                    "subvolume '\(assignment.name)' belongs to rank \(assignment.rank), which has no server: start one")
            }
            try core.balancer.awaitMigration(of: assignment.id, operation)
        }
        if command == "fs subvolume pin" { return try pin(assignment) }
        if command == "fs subvolume create", let assignment, assignment.state == .retained {
            return try recreate(at: assignment.rank, namespace: assignment.namespace)
        }
        if let assignment, source == nil { return .remote(assignment) }
        if isPlanned { return .done(try executePlanned(command) { try executeLocally(command) }) }
        switch command {
        case "fs subvolume create": return try create()
        case Self.cloneCommand: return try clone(to: assignment?.rank ?? 0)
        default: return .done(try executeLocally(command))
        }
    }

    private func executeLocally(_ command: String) throws -> CephReport? {
        switch command.trimmingPrefix("fs ") {
        case RankCall.record.rawValue[...]: return CephReport(encoding: try ownerOfSnapshot())
        case "authorize": return CephReport(try namespaces())
        case "subvolume authorize":
            return CephReport([
                Name(try core.displayPath(try requireCompleteSubvolume().root)),
                try requireCompleteSubvolume().namespace,
            ])
        case "subvolume authorized_list", "subvolume snapshot protect", "subvolume snapshot unprotect":
            _ = try subvolume()
        case "subvolumegroup info": return try groupInfo()
        case "subvolumegroup pin": try pinGroup()
        case "subvolumegroup resize": return try resizeGroup()
        case "subvolumegroup create":
            if let size = try sizeArgument("size") { try setQuota(ofGroup: try nameArgument("group_name"), to: size) }
            try applyOwnerAndMode(to: try createGroup(try nameArgument("group_name"), like: try makeDirectoryInode()))
        case "subvolumegroup ls": return Self.nameListReport(try groups())
        case "subvolumegroup exist":
            return Self.textReport(try groups().isEmpty ? "no subvolumegroup exists" : "subvolumegroup exists")
        case "subvolumegroup getpath":
            return Self.textReport(try core.displayPath(try group(try nameArgument("group_name")).number))
        case "subvolumegroup rm": try removeGroup()
        case "subvolume ls": return Self.nameListReport(try list())
        case "subvolume exist": return Self.textReport(try list().isEmpty ? "no subvolume exists" : "subvolume exists")
        case "subvolume getpath": return Self.textReport(try core.displayPath(try requireCompleteSubvolume().root))
        case "subvolume info": return try info()
        case "subvolume resize": return try resize()
        case "subvolume rm": try remove()
        case "subvolume snapshot create": try createSnapshot()
        case "subvolume snapshot ls": return Self.nameListReport(tree.snapshotNames(of: try subvolume()))
        case "subvolume snapshot info": return try snapshotInfo()
        case "subvolume snapshot rm": try removeSnapshot()
        case "clone status": return try cloneStatus()
        case "clone cancel": try cancelClone()
        case let rest where rest.contains("metadata "): return try executeMetadata(rest)
        default: throw FileError(EINVAL, "the metadata server knows no command '\(command)'")
        }
        return nil
    }

    // MARK: Arguments

    static func textReport(_ text: String) -> CephReport { CephReport(text, text: text) }

    static func nameListReport(_ names: [Name]) -> CephReport { CephReport(names.map { ["name": $0] as JSONFields }) }

    /// Reads an argument that must be a valid file name.
    func nameArgument(_ key: String, default standard: Name? = nil) throws -> Name {
        let text = arguments[key] ?? ""
        if text.isEmpty, let standard { return standard }
        guard (1...FileLimits.name).contains(text.utf8.count),
            !text.utf8.contains(where: { $0 == 0 || $0 == UInt8(ascii: "/") }),
            ![".", "..", ".snap"].contains(text)
        else {
            throw FileError(
                EINVAL, "'\(Text.short(text))' is no valid name: give 1 to \(FileLimits.name) bytes without /")
        }
        return Name(text)
    }

    var groupName: Name { get throws { try nameArgument("group_name", default: Self.defaultGroup) } }

    func sizeArgument(_ key: String) throws -> UInt64? {
        guard let text = arguments[key] else { return nil }
        guard let size = ["inf", "infinite"].contains(text) ? 0 : UInt64(sizeWithUnit: text) else {
            throw FileError(EINVAL, "'\(Text.short(text))' is no size: give bytes, a size such as 500G, or inf")
        }
        return size
    }

    /// A new directory with the owner and the mode of the arguments. `owner` supplies the default uid and gid.
    func makeDirectoryInode(owner: Inode? = nil) throws -> Inode {
        func number(_ key: String, radix: Int = 10, upTo limit: UInt32 = .max) throws -> UInt32? {
            guard let text = arguments[key], !text.isEmpty else { return nil }
            guard let value = UInt32(text, radix: radix), value <= limit else {
                throw FileError(
                    EINVAL, "\(key) is '\(Text.short(text))': give a number up to \(String(limit, radix: radix))")
            }
            return value
        }
        let mode = try number("mode", radix: 8, upTo: 0o7777) ?? 0o755
        return Inode(
            mode: S_IFDIR | mode, uid: try number("uid") ?? owner?.uid ?? 0, gid: try number("gid") ?? owner?.gid ?? 0,
            time: core.environment.wallNanoseconds)
    }

    /// Sets the owner and the mode of an existing directory from the command's arguments.
    func applyOwnerAndMode(to number: InodeNumber) throws {
        let old = try tree.existingInode(number)
        var new = try makeDirectoryInode(owner: old)
        if arguments["mode"] ?? "" == "" { new.mode = old.mode }
        guard (new.mode, new.uid, new.gid) != (old.mode, old.uid, old.gid) else { return }
        try core.capabilities.require(
            Operation.Requirement(inode: number, fromAll: [.cacheOwner, .changeOwner]), for: operation)
        try core.change(number, at: new.created, by: operation) {
            ($0.mode, $0.uid, $0.gid) = (new.mode, new.uid, new.gid)
        }
    }

    func find(_ name: Name, in group: Name) -> Subvolume? { tree.subvolumes(named: name, in: group).first }

    func findAssignment(_ name: Name, in group: Name) -> RankAssignment? {
        tree.assignments(named: name, in: group).first { $0.id >= find(name, in: group)?.id ?? 0 }
    }

    /// The subvolumes of a group, at all ranks.
    func members(of group: Name) -> Set<Name> {
        Set(tree.subvolumes.values.filter { $0.group == group && $0.state != .removing }.map(\.name))
            .union(tree.assignments.values.filter { $0.group == group && $0.state != .removing }.map(\.name))
    }

    func subvolume(_ key: String = "sub_name") throws -> Subvolume {
        let name = try nameArgument(key)
        guard let found = find(name, in: try groupName) else {
            throw FileError(ENOENT, "subvolume '\(name)' does not exist")
        }
        return found
    }

    func requireCompleteSubvolume() throws -> Subvolume {
        let found = try subvolume()
        switch found.state {
        case .complete: return found
        case .cloning, .failed: throw FileError(EAGAIN, "subvolume '\(found.name)' is not ready: see `fs clone status`")
        default: throw FileError(ENOENT, "subvolume '\(found.name)' is removed and has only snapshots retained")
        }
    }

    /// Resolves a path as far as it exists, and returns the last inode found. `isWhole` is true if the entire path
    /// exists.
    private func resolvePath(_ names: some Collection<Substring>) throws -> (number: InodeNumber, isWhole: Bool) {
        var current = InodeNumber.root
        for name in names {
            guard let entry = try tree.entry(Bytes(String(name)), in: current) else { return (current, false) }
            current = entry.inode
        }
        return (current, true)
    }

    /// The pool namespace for each path of `fs authorize`. It is empty unless the path is in an isolated subvolume.
    private func namespaces() throws -> [Name] {
        let tokens = (arguments["caps"] ?? "").split(separator: "\n")
        return try stride(from: 0, to: tokens.count, by: 2).map {
            let number = try resolvePath(tokens[$0].split(separator: "/")).number
            return try tree.assignment(of: number)?.namespace ?? tree.subvolume(of: number).namespace
        }
    }

    // MARK: Subvolumes

    /// Creates a subvolume. If it already exists, the command succeeds and applies the given size, owner and mode.
    private func create() throws -> Outcome {
        let (name, group, size) = (try nameArgument("sub_name"), try groupName, try sizeArgument("size"))
        let isIsolated = arguments["namespace_isolated"] != nil
        guard let existing = find(name, in: group) else { return try createNew(at: core.balancer.leastLoadedRank) }
        if existing.state == .retained { return try recreate(at: 0, namespace: existing.namespace) }
        guard existing.state == .complete else {
            throw FileError(EEXIST, "subvolume '\(name)' exists as an unfinished clone: remove it first")
        }
        guard !isIsolated || !existing.namespace.isEmpty,
            try arguments["path"].map({
                try tree.path(of: existing.root) == $0.split(separator: "/").map { Bytes(String($0)) }
            }) ?? true
        else { throw FileError(EEXIST, "subvolume '\(name)' exists with another path, or without isolation") }
        try applyOwnerAndMode(to: existing.root)
        if let size { try setQuota(of: existing, to: size) }
        return .done(nil)
    }

    private func createNew(at rank: Int, namespace: Name = "") throws -> Outcome {
        let isIsolated = arguments["namespace_isolated"] != nil
        let owner = try groupName == Self.defaultGroup ? nil : tree.existingInode(group(groupName).number)
        var new = try add(
            try nameArgument("sub_name"), to: try groupName, at: arguments["path"],
            root: try makeDirectoryInode(owner: owner),
            isIsolated: isIsolated)
        if isIsolated, !namespace.isEmpty { new.namespace = namespace }
        new.quotaBytes = try sizeArgument("size") ?? 0
        try tree.put(new)
        return try core.balancer.assign(new: new.id, to: rank)
    }

    /// Creates an empty subvolume with the same name as a retained subvolume. Both must be on the same rank, because
    /// one rank lists the snapshots of both.
    private func recreate(at rank: Int, namespace: Name) throws -> Outcome {
        guard core.environment.level.supports(.restoredSubvolumes) else {
            throw FileError(
                EEXIST,
                "subvolume '\(try nameArgument("sub_name"))' has retained snapshots: remove them, or finish the upgrade"
            )
        }
        return try createNew(at: rank, namespace: namespace)
    }

    private func pin(_ assignment: RankAssignment?) throws -> Outcome {
        let id = try assignment?.id ?? subvolume().id, setting = arguments["pin_setting"] ?? ""
        guard arguments["pin_type"] == "export" else {
            throw FileError(ENOTSUP, "'\(Text.short(arguments["pin_type"] ?? ""))' is no kind of pin here: give export")
        }
        guard let rank = Int(setting), core.balancer.usableRanks.contains(rank) else {
            let ranks = core.balancer.usableRanks.map(String.init).joined(separator: ", ")
            throw FileError(
                EINVAL, "'\(Text.short(setting))' is no active rank: give one of \(ranks), or raise max_mds")
        }
        guard rank != assignment?.rank ?? 0 else { return .done(nil) }
        let (name, group) = (try nameArgument("sub_name"), try groupName)
        guard tree.subvolumes(named: name, in: group).count + tree.assignments(named: name, in: group).count == 1 else {
            throw FileError(EBUSY, "subvolume '\(name)' has snapshots from before it was restored: remove them first")
        }
        guard !core.balancer.hasForwardedCommands(for: id) else {
            throw FileError(EBUSY, "another command for the subvolume is running: try again")
        }
        try core.balancer.beginMigration(of: id, to: rank)
        return .migrating(id, to: rank)
    }

    /// Creates an empty subvolume and its directory entry.
    func add(_ name: Name, to group: Name, at path: String?, root: Inode, isIsolated: Bool) throws -> Subvolume {
        guard core.rank == 0 else { throw FileError(EAGAIN, "subvolume '\(name)' was just removed: try again") }
        var (parent, entry) = (InodeNumber.none, Bytes(name.text))
        if group != Self.defaultGroup { parent = try self.group(group).number }
        if let path {
            let names = path.split(separator: "/"), found = try resolvePath(names.dropLast())
            let isNested = tree.subvolumeID(of: found.number) != 0
            guard let last = names.last, last.utf8.count <= FileLimits.name, last != ".snap", found.isWhole || isNested
            else {
                throw FileError(ENOENT, "'\(Text.short(path))' is not a new name in an existing directory")
            }
            (parent, entry) = (found.number, Bytes(String(last)))
        } else if parent == .none {
            parent = try createGroup(group)
        }
        guard tree.subvolumeID(of: parent) == 0 else {
            throw FileError(EINVAL, "a subvolume cannot be inside another one")
        }
        guard try tree.entry(entry, in: parent) == nil else {
            throw FileError(EEXIST, "'\(String(entry))' exists in \(try core.displayPath(parent)): choose another name")
        }
        try core.capabilities.require(.entries(of: parent), for: operation)
        var subvolume = Subvolume(id: try tree.allocateRange(), group: group, name: name, created: root.created)
        if isIsolated { subvolume.namespace = Name("fsvolumens_\(subvolume.id)") }
        try tree.put(subvolume)
        _ = try core.create(root, as: entry, in: parent, number: subvolume.root, by: operation)
        return subvolume
    }

    private func list() throws -> [Name] {
        let name = try groupName
        if name != Self.defaultGroup { _ = try group(name) }
        return members(of: name).sorted()
    }

    private func setQuota(of subvolume: Subvolume, to size: UInt64) throws {
        try tree.update(subvolume: subvolume.id) { $0.quotaBytes = size }
        try tree.update(subvolume.root) { _ in }
        tree.changedQuotas.insert(subvolume.id)
    }

    static func usageFields(_ used: UInt64?, quota: UInt64) -> [(String, any JSONPart)] {
        guard quota > 0, let used else {
            return [("bytes_used", used), ("bytes_quota", "infinite"), ("bytes_pcent", "undefined")]
        }
        return [
            ("bytes_used", used), ("bytes_quota", quota),
            ("bytes_pcent", TextFormat.decimal(min(Double(used) / Double(quota) * 100, 1e12), 2)),
        ]
    }

    private func resize() throws -> CephReport {
        let (subvolume, size, used) = try checkedResize()
        try setQuota(of: subvolume, to: size)
        return Self.resizeReport(used, quota: size)
    }

    func checkedResize() throws -> (subvolume: Subvolume, size: UInt64, used: UInt64) {
        let (subvolume, size) = (try requireCompleteSubvolume(), try sizeArgument("new_size") ?? 0),
            used = try tree.usage(of: subvolume.id).bytes
        guard arguments["no_shrink"] == nil || size == 0 || size >= used else {
            // Manila looks for the text "would be lesser than".
            throw FileError(
                EINVAL,
                "the quota would be lesser than the \(used) bytes that subvolume '\(subvolume.name)' uses: give at least that size"
            )
        }
        return (subvolume, size, used)
    }

    /// The reply to a resize. As in Ceph, the quota field is always a number here, even if no quota is set.
    static func resizeReport(_ used: UInt64?, quota: UInt64) -> CephReport {
        CephReport(usageFields(used, quota: quota).map { JSONFields([$0.0 == "bytes_quota" ? ($0.0, quota) : $0]) })
    }

    var dataPool: Name { FileSystemPool(of: core.fileSystem?.name ?? "", .data).name }

    /// As in `2026-12-28 10:15:00`, in UTC.
    static func formatTime(_ nanoseconds: UInt64) -> String {
        var (seconds, parts, text) = (time_t(nanoseconds / 1_000_000_000), tm(), [UInt8](repeating: 0, count: 32))
        gmtime_r(&seconds, &parts)
        let count = text.withUnsafeMutableBytes {
            strftime($0.baseAddress!.assumingMemoryBound(to: CChar.self), 32, "%F %T", &parts)
        }
        return String(decoding: text.prefix(count), as: UTF8.self)
    }

    private func info() throws -> CephReport {
        let common: JSONFields = [
            "type": try subvolume().source == nil ? "subvolume" : "clone",
            "features": ["snapshot-clone", "snapshot-autoprotect", "snapshot-retention"],
        ]
        guard try subvolume().state != .retained else { return CephReport(common.with(["state": "snapshot-retained"])) }
        let subvolume = try requireCompleteSubvolume(), root = try tree.existingInode(subvolume.root)
        let fields: JSONFields = [
            "state": "complete", "path": try core.displayPath(subvolume.root), "uid": root.uid, "gid": root.gid,
            "mode": root.mode, "rank": core.rank,
            "data_pool": dataPool, "pool_namespace": subvolume.namespace,
            "created_at": Self.formatTime(subvolume.created),
            "atime": Self.formatTime(root.accessed), "mtime": Self.formatTime(root.modified),
            "ctime": Self.formatTime(root.changed),
        ]
        let usage = Self.usageFields(try tree.usage(of: subvolume.id).bytes, quota: subvolume.quotaBytes)
        return CephReport(common.with(fields).with(JSONFields(usage)))
    }

    func removableSubvolume() throws -> Subvolume {
        let subvolume = try subvolume()
        guard tree.snapshotNames(of: subvolume).isEmpty || arguments["retain_snapshots"] != nil else {
            throw FileError(
                ENOTEMPTY, "subvolume '\(subvolume.name)' has snapshots: add --retain-snapshots, or remove them")
        }
        return subvolume
    }

    private func remove() throws {
        var subvolume = try removableSubvolume()
        guard subvolume.state != .retained else { return }
        let root = try tree.existingInode(subvolume.root)
        if core.environment.level.supports(.restoredSubvolumes) {
            subvolume.formerPath = try core.displayPath(subvolume.root)
        }
        if core.rank == 0 {
            try core.capabilities.require(.entries(of: root.parent), for: operation)
            try core.removeEntry(
                root.name, in: root.parent, of: subvolume.root, unlinks: false, at: core.environment.wallNanoseconds,
                by: operation)
        } else {
            try tree.update(subvolume.root) { ($0.parent, $0.name) = (.none, .empty) }
        }
        (subvolume.state, subvolume.path) = (subvolume.snapshots.isEmpty ? .removing : .retained, nil)
        try tree.put(subvolume)
        // Copy the current settings to the earlier subvolumes of this lineage. A restore from one of their snapshots
        // needs these settings too.
        for previous in lineage(of: subvolume) {
            try tree.update(subvolume: previous.id) {
                ($0.formerPath, $0.values) = (subvolume.formerPath, subvolume.values)
                ($0.quotaBytes, $0.quotaFiles) = (subvolume.quotaBytes, subvolume.quotaFiles)
            }
        }
        core.capabilities.announceRemoval(of: subvolume.id)
        core.subvolumeWorker.scheduleJob(subvolume.id)
    }

    /// The subvolumes of the same name that are related to this one by restores. `create` starts a new lineage.
    private func lineage(of subvolume: Subvolume) -> [Subvolume] {
        let newestFirst = tree.subvolumes(named: subvolume.name, in: subvolume.group)
        func origin(of start: Subvolume) -> UInt32 {
            var id = start.source?.subvolume ?? start.id
            for older in newestFirst where older.id == id { id = older.source?.subvolume ?? id }
            return id
        }
        let own = origin(of: subvolume)
        return newestFirst.filter { origin(of: $0) == own }
    }
}
