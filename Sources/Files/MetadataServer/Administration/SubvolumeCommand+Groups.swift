import FileFormat
import FileStore
import Glibc
import Reports
import Wire

/// Groups of subvolumes, which are plain directories in `/volumes`.
extension SubvolumeCommand {
    func createGroup(_ name: Name, like inode: Inode? = nil) throws -> InodeNumber {
        try core.findOrCreateDirectory(
            name, in: try core.findOrCreateDirectory(Self.volumes, in: .root, by: operation), like: inode, by: operation
        )
    }

    func group(_ name: Name) throws -> (number: InodeNumber, parent: InodeNumber) {
        guard let parent = try tree.entry(Bytes(Self.volumes.text), in: .root)?.inode,
            let entry = try tree.entry(Bytes(name.text), in: parent), entry.isDirectory,
            tree.subvolumeID(of: entry.inode) == 0
        else { throw FileError(ENOENT, "subvolume group '\(name)' does not exist") }
        return (entry.inode, parent)
    }

    func groups() throws -> [Name] {
        guard let parent = try tree.entry(Bytes(Self.volumes.text), in: .root)?.inode else { return [] }
        let prefix = RowKey.entries(of: parent)
        var (names, next): ([Name], Bytes?) = ([], prefix)
        while let start = next {
            let page = try tree.page(from: start, prefix: prefix, limit: 1024, at: nil)
            names += try page.rows.filter { try tree.entry(of: parent, in: $0.value).isDirectory }.map {
                Name(String(RowKey.name(ofEntry: $0.key)))
            }
            next = page.next
        }
        return names.filter { $0 != Self.defaultGroup }.sorted()
    }

    func removableGroup() throws -> (name: Name, number: InodeNumber, parent: InodeNumber) {
        let name = try nameArgument("group_name"), (number, parent) = try group(name)
        guard try tree.isEmpty(number), members(of: name).isEmpty else {
            throw FileError(ENOTEMPTY, "subvolume group '\(name)' is not empty: remove its subvolumes first")
        }
        return (name, number, parent)
    }

    func removeGroup() throws {
        let (name, number, parent) = try removableGroup()
        try core.capabilities.require(.entries(of: parent), .links(of: number), for: operation)
        try tree.setQuota(ofGroup: name, to: nil)
        core.balancer.pollAllRanksSoon()
        try core.removeEntry(
            Bytes(name.text), in: parent, of: number, at: core.environment.wallNanoseconds, by: operation)
    }

    /// The bytes that a group uses. Nil if the group has no quota and has members on other ranks. Rank 0 tracks remote
    /// usage only for groups with a quota.
    private func usedBytes(ofGroup name: Name) throws -> UInt64? {
        if let quota = try tree.quota(ofGroup: name) { return try tree.totalUsage(of: quota) }
        return tree.assignments.values.contains { $0.group == name } ? nil : try tree.localUsage(ofGroup: name)
    }

    func groupInfo() throws -> CephReport {
        let name = try nameArgument("group_name"), inode = try tree.existingInode(try group(name).number)
        let fields: JSONFields = [
            "uid": inode.uid, "gid": inode.gid, "mode": inode.mode, "data_pool": dataPool,
            "created_at": Self.formatTime(inode.created), "atime": Self.formatTime(inode.accessed),
            "mtime": Self.formatTime(inode.modified),
            "ctime": Self.formatTime(inode.changed),
        ]
        let usage = Self.usageFields(try usedBytes(ofGroup: name), quota: try tree.quota(ofGroup: name)?.bytes ?? 0)
        return CephReport(fields.with(JSONFields(usage)))
    }

    /// Sets the quota of a group, or removes it if `bytes` is 0. Returns the group's usage.
    ///
    /// Removing a quota must work even while a rank is down. So a removal returns the last reported usage, or nil if
    /// none was reported.
    @discardableResult
    func setQuota(ofGroup name: Name, to bytes: UInt64) throws -> UInt64? {
        guard bytes > 0 else {
            let used = try usedBytes(ofGroup: name)
            try tree.setQuota(ofGroup: name, to: nil)
            core.balancer.pollAllRanksSoon()
            return used
        }
        guard core.environment.level.supports(.subvolumeGroupQuotas) else {
            throw FileError(ENOTSUP, "a quota for a group needs a newer format level: finish the upgrade")
        }
        var quota = GroupQuota(group: name, bytes: bytes)
        quota.usage = try remoteUsage(ofGroup: name)
        try tree.setQuota(ofGroup: name, to: quota)
        guard GroupQuota.fitInOneCall(try tree.groupQuotas()) else {
            throw FileError(ENOSPC, "too many subvolume groups have a quota: remove one")
        }
        core.balancer.pollAllRanksSoon()
        return try tree.totalUsage(of: quota)
    }

    /// The bytes that a group uses on each other rank. Throws `Blocked` until these ranks have replied.
    private func remoteUsage(ofGroup name: Name) throws -> [Int: UInt64] {
        let members = tree.assignments.values.filter { $0.group == name }
        guard !members.isEmpty else { return [:] }
        guard let sizes = try operation.remoteSizes?.get() else {
            core.balancer.fetchSizes(of: members) { [core, operation] in
                operation.remoteSizes = $0
                core.scheduler.enqueue(operation)
            }
            throw Operation.Blocked()
        }
        return Dictionary(members.map { ($0.rank, sizes[$0.id]?.bytes ?? 0) }, uniquingKeysWith: &+)
    }

    func resizeGroup() throws -> CephReport {
        let (name, size) = (try nameArgument("group_name"), try sizeArgument("new_size") ?? 0)
        _ = try group(name)
        let used = try setQuota(ofGroup: name, to: size)
        if arguments["no_shrink"] != nil, size > 0, let used, size < used {
            throw FileError(EINVAL, "subvolume group '\(name)' uses \(used) bytes: give at least that size")
        }
        return Self.resizeReport(used, quota: size)
    }

    /// Checks the group's quota before a clone is created. Normally clients enforce quotas, but the server itself
    /// copies the data of a clone.
    func checkSpaceForClone(inGroup name: Name) throws {
        guard let quota = try tree.quota(ofGroup: name), try tree.totalUsage(of: quota) >= quota.bytes else { return }
        throw FileError(EDQUOT, "subvolume group '\(name)' has reached its quota: resize it, or remove files")
    }

    /// Accepts a pin setting only if it lets the server choose the rank. The setting is not stored.
    func pinGroup() throws {
        _ = try group(try nameArgument("group_name"))
        switch (arguments["pin_type"], arguments["pin_setting"]?.lowercased() ?? "") {
        case ("distributed", "1"), ("distributed", "true"), ("export", "-1"): return
        case ("distributed", "0"), ("distributed", "false"): return
        case ("export", "0") where core.fileSystem?.wantedRanks == 1: return
        case ("random", let setting) where Double(setting).map((0.0...1.0).contains) == true: return
        default:
            throw FileError(
                ENOTSUP,
                "the new subvolumes of a group are spread over all ranks: give distributed 1, or pin each subvolume")
        }
    }
}
