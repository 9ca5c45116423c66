import CSupport
import ClusterMap
import CommandSupport
import Commands
import Glibc
import Wire

/// The disks that the user has assigned to OSDs of `nacre up`. The file `disks` has a line for each. So every start
/// finds them again, and no new OSD is created in the empty directory of a missing disk.
///
/// | line | the OSD's directory is |
/// |---|---|
/// | `osd.0 device UUID /dev/sdb` | the mount point of the file system with this id, which was created for the OSD |
/// | `osd.4 encrypted UUID /dev/sdd` | the mount point of the file system in the LUKS device with this id |
/// | `osd.1 mounted /mnt/b` | a link to that directory, which must be a mount point |
/// | `osd.2 directory /srv/c` | a link to that directory |
/// | `osd.3 directory disk.0/osd.3` | a link to that directory on a disk that several OSDs share |
///
/// A shared disk has a line of its own, such as `disk.0 device UUID /dev/sdc`. It is mounted or linked at `disk.0`, as
/// other disks are at the directory of their OSD. So is a device for journals, at `journal.` and the beginning of its id.
package struct OSDDisks: Sendable {
    package enum Kind: Hashable, Sendable {
        case device(UniqueID)
        case encrypted(UniqueID)
        case mounted
        case directory

        /// Nil for a directory.
        var id: UniqueID? {
            switch self {
            case .device(let id), .encrypted(let id): id
            case .mounted, .directory: nil
            }
        }

        var isEncrypted: Bool { if case .encrypted = self { true } else { false } }
    }

    package struct Disk: Hashable, Sendable {
        /// The path that the user gave. Devices may have other names after a reboot.
        package var path: String
        package var kind: Kind

        package init(path: String, kind: Kind) { (self.path, self.kind) = (path, kind) }

        /// The name of the disk that this directory is on, if several OSDs share it. Paths that users give are absolute.
        var shared: String? {
            kind == .directory && path.hasPrefix(OSDDisks.sharedPrefix)
                ? path.split(separator: "/").first.map(String.init) : nil
        }
    }

    /// The name of the file.
    static let file = "disks"
    /// The lock of commands that change the file.
    static let lock = "disks.lock"

    /// The prefix of the names of shared disks.
    private static let sharedPrefix = "disk."

    /// The prefix of the names of devices for journals.
    static let journalPrefix = "journal."

    let directory: String
    /// The disks by the names of the OSDs' directories, and shared disks by their own names.
    package private(set) var disks: [String: Disk] = [:]

    /// The disks of a directory; none when it does not exist.
    package init(in directory: String) throws(CommandError) {
        self.directory = directory
        let path = "\(directory)/\(Self.file)"
        guard access(path, F_OK) == 0 else { return }
        let text = try LocalFile.text(path, atMost: 1 << 20, what: "a list of disks")
        for line in text.split(whereSeparator: \.isNewline) {
            guard let (osd, disk) = Self.parseLine(line) else {
                throw CommandError(errno: EINVAL, "\(path): '\(line.prefix(80))' names no disk")
            }
            disks[osd] = disk
        }
    }

    private static func parseLine(_ line: Substring) -> (osd: String, disk: Disk)? {
        let fields = line.split(separator: " ", maxSplits: 2)
        guard fields.count == 3 else { return nil }
        let osd = String(fields[0]), rest = String(fields[2])
        switch fields[1] {
        case "mounted": return (osd, Disk(path: rest, kind: .mounted))
        case "directory": return (osd, Disk(path: rest, kind: .directory))
        case "device", "encrypted":
            let parts = rest.split(separator: " ", maxSplits: 1)
            guard parts.count == 2, let id = UniqueID(String(parts[0])) else { return nil }
            return (osd, Disk(path: String(parts[1]), kind: fields[1] == "device" ? .device(id) : .encrypted(id)))
        default: return nil
        }
    }

    private func save() throws(CommandError) {
        let text = disks.sorted { $0.key < $1.key }.map { osd, disk in
            switch disk.kind {
            case .device(let id): "\(osd) device \(id) \(disk.path)\n"
            case .encrypted(let id): "\(osd) encrypted \(id) \(disk.path)\n"
            case .mounted: "\(osd) mounted \(disk.path)\n"
            case .directory: "\(osd) directory \(disk.path)\n"
            }
        }
        try LocalFile.replace(Bytes(text.joined()), at: "\(directory)/\(Self.file)")
    }

    // MARK: Shared disks

    /// The name of the disk that an OSD shares with others.
    func sharedDisk(of osd: String) -> String? { disks[osd]?.shared }

    /// The names of the OSDs that share a disk.
    package func osds(on shared: String) -> [String] { disks.filter { $0.value.shared == shared }.keys.sorted() }

    /// Refuses to change the number of OSDs on a known disk.
    private func requireOSDCount(_ number: Int?, against name: String, called path: String) throws(CommandError) {
        let count = max(1, osds(on: name).count)
        guard let number, number != count else { return }
        throw CommandError(
            errno: EEXIST,
            "the disk \(path) has \(count == 1 ? "1 OSD" : "\(count) OSDs") already, not \(number): to change that, remove them first"
        )
    }

    // MARK: New disks

    /// Checks the disks that the user names, and returns the new ones, each for `number` OSDs. Refuses all if one of them
    /// cannot be used. The disks of OSDs in `removed` may be named again.
    package func validate(
        _ paths: [String], for number: Int? = nil, leavingOut removed: Set<String> = []
    ) throws(CommandError) -> [Disk] {
        var new: [Disk] = []
        let disks = disks.filter { name, _ in
            let osds = osds(on: name)
            return osds.isEmpty ? !removed.contains(name) : !removed.isSuperset(of: osds)
        }
        for named in paths {
            guard let location = realpath(named, nil) else {
                // If a known disk has died, this only affects its own OSD.
                if disks.values.contains(where: { $0.path == named }) { continue }
                throw CommandError(errno: errno, "there is no disk \(named): \(String(cString: strerror(errno)))")
            }
            defer { free(location) }
            let path = String(cString: location)
            if new.contains(where: { $0.path == path }) {
                throw CommandError(errno: EINVAL, "the disk \(named) is named twice")
            }
            if let known = Self.name(ofDisk: path, among: disks, in: directory) {
                try requireOSDCount(number, against: known, called: named)
            } else {
                new.append(Disk(path: path, kind: try kind(of: path, for: number ?? 1)))
            }
        }
        return new
    }

    /// The name under which the disk at this path is recorded.
    func name(ofDisk path: String) -> String? { Self.name(ofDisk: path, among: disks, in: directory) }

    /// Devices are recognised by their ids, because they may have other names after a reboot.
    private static func name(ofDisk path: String, among disks: [String: Disk], in directory: String) -> String? {
        disks.first { name, disk in
            guard let id = disk.kind.id else { return disk.path == path }
            return disk.path == path
                ? device([path], id, for: "\(directory)/\(name)") != nil : EmptyDisk(path: path).belongs(to: id)
        }?.key
    }

    /// The block device of a recorded disk; nil if it is missing.
    func device(of name: String) -> EmptyDisk? {
        guard let disk = disks[name], let id = disk.kind.id else { return nil }
        // Udev knows the disk's current name.
        return Self.device([disk.path, "/dev/disk/by-uuid/\(id)"], id, for: "\(directory)/\(name)")
    }

    /// The current path of a recorded disk; nil if its device is missing. The recorded path may refer to another disk
    /// by now.
    func currentPath(of name: String) -> String? {
        guard let disk = disks[name] else { return nil }
        return disk.kind.id == nil ? disk.path : device(of: name).flatMap { LocalFile.resolvedPath($0.path) }
    }

    /// Finds an OSD's device among the candidate paths in `names`.
    private static func device(_ names: [String], _ id: UniqueID, for location: String) -> EmptyDisk? {
        let devices = names.map { EmptyDisk(path: $0) }
        if let own = devices.first(where: { $0.belongs(to: id) }) { return own }
        // The directory is created with the disk's file system. If it is missing, the disk is recorded but not yet
        // formatted.
        return access(location, F_OK) == 0 ? nil : devices.first { (try? $0.requireUsableAndEmpty()) != nil }
    }

    func kind(of path: String, for osds: Int) throws(CommandError) -> Kind {
        var status = stat()
        guard stat(path, &status) == 0 else {
            throw CommandError(errno: errno, "the disk \(path) cannot be used: \(String(cString: strerror(errno)))")
        }
        switch status.st_mode & S_IFMT {
        case S_IFBLK:
            try EmptyDisk(path: path).requireUsableAndEmpty(for: osds)
            var random = SystemRandomNumberGenerator()
            return .device(UniqueID(using: &random))
        case S_IFDIR:
            if let name = try LocalFile.entries(of: path).first(where: { $0 != "lost+found" }) {
                throw CommandError(
                    errno: ENOTEMPTY, "the directory \(path) holds '\(name)': give an empty one for a new OSD")
            }
            var space = statvfs()
            if osds > 1, statvfs(path, &space) == 0 {
                let free = UInt64(space.f_bavail) * UInt64(space.f_frsize)
                try EmptyDisk.requireSpace(free, for: osds, at: "the directory \(path)")
            }
            return DiskMount.isMounted(path) ? .mounted : .directory
        default:
            throw CommandError(errno: ENOTBLK, "\(path) is neither a disk nor a directory")
        }
    }

    /// Records a disk for an OSD's directory, or for those of several OSDs that share it. `folders` names the existing
    /// directories of these OSDs on a shared disk.
    package mutating func assign(_ disk: Disk, to osds: [String], folders: [String]? = nil) throws(CommandError) {
        if osds.count == 1, folders == nil {
            disks[osds[0]] = disk
        } else {
            let names = (0...).lazy.map { "\(Self.sharedPrefix)\($0)" }
            // An existing symlink makes its name unavailable, even if the link is dangling.
            let name = names.first { [disks, directory] name in
                var status = stat()
                return disks[name] == nil && lstat("\(directory)/\(name)", &status) != 0
            }
            guard let name else { preconditionFailure("there are endless names") }
            disks[name] = disk
            for (osd, folder) in zip(osds, folders ?? osds) {
                disks[osd] = Disk(path: "\(name)/\(folder)", kind: .directory)
            }
        }
        try save()
        if disk.kind.id == nil { nacre_give_to_owner(directory, disk.path) }
    }

    /// Names for the directories of new OSDs, preferably with the numbers that these will get.
    func unusedNames(_ count: Int, in map: OSDMap, preferring ids: [OSDID] = [], besides planned: [String] = [])
        throws(CommandError) -> [String]
    {
        let known = try Membership(in: directory)?.known.stores ?? [:]
        let taken = Set(try LocalFile.entries(of: directory)).union(disks.keys).union(known.keys).union(planned)
        let unused = (0..<Int32(MapLimits.osds)).lazy.map { OSDID($0) }.filter { map.osds[$0] == nil }
        let names = (ids + unused.prefix(count + taken.count)).map(\.description).filter { !taken.contains($0) }
        guard names.count >= count else {
            throw CommandError(errno: ENOSPC, "all numbers of OSDs are in use: remove one")
        }
        return Array(names.prefix(count))
    }

    /// Renames the records of OSDs that have not been created yet, using `unusedNames`. Returns the new names.
    mutating func rename(new osds: [String], in map: OSDMap) throws(CommandError) -> [String] {
        let records = osds.map { disks.removeValue(forKey: $0) }
        let names = try unusedNames(osds.count, in: map)
        for (name, record) in zip(names, records) {
            disks[name] = record?.shared.map { Disk(path: "\($0)/\(name)", kind: .directory) } ?? record
        }
        try save()
        return names
    }

    /// Records that a device which is not formatted yet is to be encrypted.
    mutating func markForEncryption(_ name: String) throws(CommandError) {
        guard case .device(let id) = disks[name]?.kind else { return }
        disks[name]?.kind = .encrypted(id)
        try save()
    }

    /// Removes the record for the disk of an OSD that does not exist any more. A shared disk is forgotten with its last
    /// OSD.
    package mutating func forget(_ osd: String) throws(CommandError) {
        guard let disk = disks.removeValue(forKey: osd) else { return }
        if let shared = disk.shared, osds(on: shared).isEmpty { disks[shared] = nil }
        try save()
    }
}
