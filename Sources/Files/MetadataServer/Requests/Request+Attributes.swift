import CephWire
import FileFormat
import FileStore
import FileWire
import Glibc
import Wire

/// `setattr`, and extended attributes.
extension Request {
    private struct Fields: OptionSet {
        let rawValue: UInt32
        static let (mode, uid, gid) = (Fields(rawValue: 1), Fields(rawValue: 2), Fields(rawValue: 4))
        static let (modified, accessed, size) = (Fields(rawValue: 8), Fields(rawValue: 0x10), Fields(rawValue: 0x20))
        static let created = Fields(rawValue: 0x200)
        static let (clearSetIDs, clearSetUID, clearSetGID) = (
            Fields(rawValue: 0x400), Fields(rawValue: 0x2000), Fields(rawValue: 0x4000)
        )
        static let encryption = Fields(rawValue: 0x1800)
        static let ofOwner: Fields = [.mode, .uid, .gid, .created, .clearSetIDs, .clearSetUID, .clearSetGID]
    }

    func setattr() throws -> Outcome {
        let (resolved, number, previous) = try resolveExisting(message.path)
        try resolved.checkWritable()
        let (fields, size) = (
            Fields(rawValue: message.argument(UInt32.self, at: 44)), message.argument(UInt64.self, at: 28)
        )
        guard fields.isDisjoint(with: .encryption) else { throw FileError(EOPNOTSUPP) }
        var requirement = Operation.Requirement(inode: number)
        if !fields.isDisjoint(with: .ofOwner) { requirement.fromAll.formUnion([.cacheOwner, .changeOwner]) }
        if !fields.isDisjoint(with: [.modified, .accessed]) {
            requirement.fromAll.formUnion([.cacheSize, .changeSize, .write])
        }
        if fields.contains(.size) {
            guard previous.isRegular else { throw FileError(previous.isDirectory ? EISDIR : EINVAL) }
            guard size <= CephMetadataMap.fileSizeLimit else { throw FileError(EFBIG) }
            requirement.fromAll.formUnion(.content)
        }
        try core.capabilities.require(requirement, for: operation)
        try change(number) { inode in
            if fields.contains(.mode) {
                inode.mode = inode.type | message.argument(UInt32.self) & 0o7777
            } else if inode.isRegular {
                if !fields.isDisjoint(with: [.uid, .gid, .clearSetIDs]), inode.mode & 0o111 != 0 {
                    inode.mode &= ~(S_ISUID | S_ISGID)
                }
                if fields.contains(.clearSetUID) { inode.mode &= ~S_ISUID }
                if fields.contains(.clearSetGID) { inode.mode &= ~S_ISGID }
            }
            if fields.contains(.uid) { inode.uid = message.argument(UInt32.self, at: 4) }
            if fields.contains(.gid) { inode.gid = message.argument(UInt32.self, at: 8) }
            if fields.contains(.size) {
                inode.resize(to: size)
                inode.modified = message.time
            }
            if fields.contains(.modified) { inode.modified = message.timeArgument(at: 12) }
            if fields.contains(.accessed) { inode.accessed = message.timeArgument(at: 20) }
            if !fields.isDisjoint(with: [.modified, .accessed]) { inode.timeWarp &+= 1 }
            if fields.contains(.created) { inode.created = message.timeArgument(at: 48) }
        }
        if fields.contains(.size) { for holder in core.capabilities[number] { holder.recordResize() } }
        return Outcome(target: resolved)
    }

    func setxattr() throws -> Outcome {
        let (resolved, number, previous) = try resolveExisting(message.path)
        try resolved.checkWritable()
        let (name, flags) = (message.secondPath.text, message.argument(UInt32.self))
        let (mustBeNew, mustExist) = (flags & 1 != 0, flags & 2 != 0 || message.operation == .removexattr)
        let value = message.operation == .removexattr || flags >> 30 != 0 ? nil : message.data
        guard (1...FileLimits.name).contains(name.count) else { throw FileError(ERANGE) }
        if name.starts(with: Bytes("ceph.")) {
            return try setVirtualAttribute(String(name), to: value.map { String($0) }, at: resolved, number)
        }
        var values = try previous.attributes.values()
        if mustBeNew, values[name] != nil { throw FileError(EEXIST) }
        if mustExist, values[name] == nil { throw FileError(ENODATA) }
        if core.isFull, value != nil { throw FileError(ENOSPC) }
        values[name] = value
        let attributes = try ExtendedAttributes(values)
        try core.capabilities.require(
            Operation.Requirement(inode: number, fromOthers: .cacheAttributes), for: operation)
        try change(number) { ($0.attributes, $0.attributesVersion) = (attributes, $0.attributesVersion &+ 1) }
        return Outcome(target: resolved)
    }

    /// Sets a `ceph.*` attribute. Only the quotas of a subvolume are writable.
    private func setVirtualAttribute(_ name: String, to text: String?, at resolved: ResolvedPath, _ number: InodeNumber)
        throws
        -> Outcome
    {
        let quotas = try Self.parseQuotas(name, text)
        guard resolved.access.contains(.quotas) else { throw FileError(EACCES) }
        let subvolume = try tree.subvolume(of: number)
        guard number == subvolume.root else {
            if quotas.values.allSatisfy({ $0 == 0 }) { return Outcome(target: resolved) }
            core.environment.log(
                "\(session.name) has tried to set a quota on \(try core.displayPath(number)): only the root of a subvolume has one, see `nacre fs subvolume create`"
            )
            throw FileError(EPERM)
        }
        try tree.update(subvolume: subvolume.id) {
            ($0.quotaBytes, $0.quotaFiles) = (
                quotas["max_bytes"] ?? $0.quotaBytes, quotas["max_files"] ?? $0.quotaFiles
            )
        }
        try change(number)
        tree.changedQuotas.insert(subvolume.id)
        if core.rank > 0 { core.call(rank: 0, RankCall.poll.rawValue, ["sender": "\(core.rank)"]) { _ in } }
        return Outcome(target: resolved)
    }

    /// The limits that an attribute sets, by their names. `ceph.quota` has pairs such as `max_bytes=1G max_files=100`.
    /// Removing an attribute sets its limits to 0.
    private static func parseQuotas(_ name: String, _ text: String?) throws -> [String: UInt64] {
        let limits = ["max_bytes", "max_files"]
        let pairs: [[String]]
        if name == "ceph.quota" {
            pairs =
                text?.split(whereSeparator: \.isWhitespace).map { $0.split(separator: "=").map(String.init) }
                ?? limits.map { [$0, "0"] }
        } else if let limit = limits.first(where: { name == "ceph.quota.\($0)" }) {
            pairs = [[limit, text ?? "0"]]
        } else {
            throw FileError(text == nil ? ENODATA : EOPNOTSUPP)
        }
        var quotas: [String: UInt64] = [:]
        for pair in pairs {
            guard pair.count == 2, limits.contains(pair[0]), let value = UInt64(sizeWithUnit: pair[1]) else {
                throw FileError(EINVAL)
            }
            quotas[pair[0]] = value
        }
        guard !quotas.isEmpty else { throw FileError(EINVAL) }
        return quotas
    }
}

extension UInt64 {
    /// Parses a number with an optional unit such as `G` or `GiB`. It must fit in an `Int64`, as clients require.
    init?(sizeWithUnit text: String) {
        let digits = text.prefix { $0.isASCII && $0.isNumber }
        guard let count = UInt64(digits), let factor = ByteCount.factor(of: text.dropFirst(digits.count)),
            count <= UInt64(Int64.max) / factor
        else { return nil }
        self = count * factor
    }
}
