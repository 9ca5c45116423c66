import FileFormat
import FileStore
import Glibc
import Reports
import Wire

/// Groups of subvolumes, which are plain directories in `/volumes`.
extension SubvolumeCommand {
    func createGroup(_ name: Name, like inode: Inode? = nil) throws -> InodeNumber {
        try core.directory(
            name, in: try core.directory(Self.volumes, in: .root, by: operation), like: inode, by: operation)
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

    func removeGroup() throws {
        let name = try name("group_name"), (number, parent) = try group(name)
        guard try tree.isEmpty(number), members(of: name).isEmpty else {
            throw FileError(ENOTEMPTY, "subvolume group '\(name)' is not empty: remove its subvolumes first")
        }
        try core.require(.entries(of: parent), .links(of: number), for: operation)
        try core.removeEntry(
            Bytes(name.text), in: parent, of: number, at: core.environment.wallNanoseconds, by: operation)
    }

    /// The usage is left out if other ranks have a part of it.
    func groupInfo() throws -> CephReport {
        let name = try name("group_name"), inode = try tree.existingInode(try group(name).number)
        let used = try tree.subvolumes.values.filter { $0.group == name && !$0.isRemoved }
            .reduce(UInt64(0)) { $0 &+ (try tree.usage(of: $1.id).bytes) }
        let known: UInt64? = tree.placements.values.contains { $0.group == name } ? nil : used
        let fields: JSONFields = [
            "uid": inode.uid, "gid": inode.gid, "mode": inode.mode, "data_pool": dataPool,
            "created_at": Self.time(inode.born), "atime": Self.time(inode.accessed), "mtime": Self.time(inode.modified),
            "ctime": Self.time(inode.changed), "bytes_used": known, "bytes_quota": "infinite",
            "bytes_pcent": "undefined",
        ]
        return CephReport(fields)
    }

    func refuseGroupQuota(_ key: String) throws {
        guard try size(key) ?? 0 == 0 else {
            throw FileError(ENOTSUP, "a group cannot have a quota: give one to each of its subvolumes")
        }
    }

    func resizeGroup() throws {
        _ = try group(try name("group_name"))
        try refuseGroupQuota("new_size")
    }

    /// Accepts the settings that describe what happens anyway.
    func pinGroup() throws {
        _ = try group(try name("group_name"))
        switch (arguments["pin_type"], arguments["pin_setting"]?.lowercased() ?? "") {
        case ("distributed", "1"), ("distributed", "true"), ("export", "-1"): return
        case ("random", let setting) where Double(setting) == 0: return
        default:
            throw FileError(
                ENOTSUP,
                "the new subvolumes of a group are spread over all ranks: give distributed 1, or pin each subvolume")
        }
    }
}
