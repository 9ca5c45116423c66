import CommandSupport
import Glibc
import Wire

/// A block device dedicated to an OSD. It gets a file system, because metadata is stored in files.
///
/// The last MiB of the device is not part of the file system. The first write stores the owner's id there. So if
/// formatting is interrupted, the disk is not mistaken for one with foreign data.
struct EmptyDisk {
    let path: String

    private static let tail: UInt64 = 1 << 20
    /// A smaller disk has no space for an OSD.
    private static let smallest: UInt64 = 512 << 20
    private static let sampleBytes = 64 << 10
    private static let title = "nacre disk "

    /// Refuses a disk that is in use or not empty, and reports its contents. Also refuses a disk that is too small for
    /// this many OSDs.
    func requireUsableAndEmpty(for osds: Int = 1) throws(CommandError) {
        guard let content = try describeContents(for: osds) else { return }
        throw CommandError(
            errno: EEXIST,
            "the disk \(path) \(content): nothing was changed. "
                + (owner == nil ? "" : "On a host of its cluster, `nacre disk add` uses its data again. ")
                + "If nobody needs that, clear it with `blkdiscard -fz \(path)`"
        )
    }

    /// Describes the disk's contents in a phrase that ends a sentence; nil if the disk is empty. Throws if the disk is
    /// in use or too small.
    func describeContents(for osds: Int = 1) throws(CommandError) -> String? {
        let descriptor = open(path, O_RDONLY | O_EXCL | O_CLOEXEC)
        guard descriptor >= 0 else {
            guard errno == EBUSY else { throw failure("cannot be opened") }
            throw CommandError(
                errno: EBUSY, "the disk \(path) is in use: it or a partition is mounted, or is part of another device")
        }
        defer { close(descriptor) }
        let size = size(descriptor)
        try Self.requireSpace(size, for: osds, at: "the disk \(path)")
        if owner != nil { return "belongs to an OSD" }
        if let signatures { return "holds \(signatures)" }
        return try findNonzeroData(descriptor, size).map { "holds \($0)" }
    }

    /// Refuses a disk or directory with too little space for this many OSDs.
    static func requireSpace(_ bytes: UInt64, for osds: Int, at location: String) throws(CommandError) {
        let least = UInt64(osds) * smallest
        guard bytes < least else { return }
        let takers = osds == 1 ? "an OSD takes" : "\(osds) OSDs take"
        throw CommandError(errno: ENOSPC, "\(location) has \(bytes >> 20) MiB: \(takers) \(least >> 20) at least")
    }

    /// What `blkid` recognises on the disk; nil for nothing.
    private var signatures: String? {
        guard let found = Subprocess.run(["blkid", "-p", "-o", "export", path], includesStderr: false) else {
            return nil
        }
        // There are several signatures, and any of them may be the valid one.
        if found.status == 8 { return "several file systems or partition tables" }
        var values: [Substring: Substring] = [:]
        for line in found.text.split(whereSeparator: \.isNewline) {
            let parts = line.split(separator: "=", maxSplits: 1)
            if parts.count == 2 { values[parts[0]] = parts[1] }
        }
        let name = values["LABEL"].map { " called '\($0)'" } ?? ""
        if let type = values["TYPE"] {
            return values["USAGE"] == "filesystem" ? "a file system (\(type))\(name)" : "data of \(type)\(name)"
        }
        return values["PTTYPE"].map { "a partition table (\($0))" }
    }

    /// Looks for nonzero data at the beginning, at the end, and at sampled offsets in between.
    private func findNonzeroData(_ descriptor: Int32, _ size: UInt64) throws(CommandError) -> String? {
        let part = Self.sampleBytes
        var buffer = [UInt8](repeating: 0, count: part)
        for offset in Self.sampleOffsets(size) {
            let count = pread(descriptor, &buffer, part, off_t(offset))
            guard count >= 0 else { throw failure("cannot be read") }
            if let index = buffer[..<count].firstIndex(where: { $0 != 0 }) {
                return "data at byte \(offset + UInt64(index))"
            }
        }
        return nil
    }

    private static func sampleOffsets(_ size: UInt64) -> [UInt64] {
        let (part, samples) = (UInt64(sampleBytes), UInt64(64))
        let (first, last) = ((0..<samples).map { $0 * part }, (1...16).map { size - $0 * part })
        return (first + (1..<samples).map { size / samples * $0 & ~4095 } + last).sorted()
    }

    /// Overwrites just enough of the disk that it counts as empty. The ownership mark is erased last.
    func makeAppearEmpty(_ id: UniqueID) throws(CommandError) {
        guard let size else { throw failure("cannot be opened") }
        try wipe(for: id)
        for offset in Self.sampleOffsets(size) where offset >= 32 << 20 && offset < size - Self.tail {
            try zero(offset..<offset + UInt64(Self.sampleBytes))
        }
        try eraseMark()
    }

    /// The id with which Nacre has marked or encrypted the disk.
    var owner: OSDDisks.Kind? {
        if let id = EncryptedDisk.id(ofHeader: read(at: 0, EncryptedDisk.headerSize)) { return .encrypted(id) }
        guard let size, size >= Self.smallest else { return nil }
        let line = String(decoding: read(at: size - Self.tail, 64).prefix { $0 != 0x0a }, as: UTF8.self)
        return line.hasPrefix(Self.title) ? UniqueID(String(line.dropFirst(Self.title.count))).map { .device($0) } : nil
    }

    /// The UUID of the disk's ext4 file system. Unlike the ownership mark, it can still be found after the disk has
    /// grown.
    var fileSystemID: UniqueID? {
        // `s_uuid`.
        let bytes = read(at: 1024 + 104, 16)
        guard bytes.count == 16, fileSystemSize != nil else { return nil }
        func half(_ part: ArraySlice<UInt8>) -> UInt64 { part.reduce(0) { $0 << 8 | UInt64($1) } }
        return UniqueID(high: half(bytes[..<8]), low: half(bytes[8...]))
    }

    /// Whether the disk is marked with this id. If so, everything on it was created for this id.
    func belongs(to id: UniqueID) -> Bool { owner?.id == id || fileSystemID == id }

    /// Reads `count` bytes. Returns fewer, or none, if the disk cannot be read.
    private func read(at offset: UInt64, _ count: Int) -> [UInt8] {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return [] }
        defer { close(descriptor) }
        var bytes = [UInt8](repeating: 0, count: count)
        let length = pread(descriptor, &bytes, count, off_t(offset))
        return Array(bytes.prefix(max(0, length)))
    }

    var size: UInt64? {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        return size(descriptor)
    }

    /// Makes whatever the disk holds unrecognisable, and marks it with a new id. Most of the old data stays on it.
    func wipe(for id: UniqueID) throws(CommandError) {
        try Subprocess.require(["wipefs", "--all", path], from: "util-linux")
        // This covers the keys in a LUKS header.
        try zero(0..<32 << 20)
        try writeMark(id)
    }

    /// Overwrites the disk with zeros, apart from its mark. So the disk is still found after an interruption.
    func erase(keeping id: UniqueID) throws(CommandError) {
        guard let size else { throw failure("cannot be opened") }
        try writeMark(id)
        try zero(0..<size - Self.tail)
    }

    /// Removes the ownership mark from an erased disk, so that the disk counts as empty.
    func eraseMark() throws(CommandError) {
        guard let size else { throw failure("cannot be opened") }
        try zero(size - Self.tail..<size)
    }

    private func zero(_ range: Range<UInt64>) throws(CommandError) {
        let extent = ["--offset", "\(range.lowerBound)", "--length", "\(range.count)"]
        try Subprocess.require(["blkdiscard", "--force", "--zeroout"] + extent + [path], from: "util-linux")
    }

    /// Creates a file system with this id, unless it exists. Only a new disk can be left over from interrupted
    /// formatting. If a used disk has another file system or none, something else has changed it, so this throws.
    func formatIfNeeded(_ id: UniqueID, isNew: Bool, for directory: String) throws(CommandError) {
        let known = Subprocess.run(["blkid", "-p", "-o", "export", path], includesStderr: false)
        if known?.text.split(whereSeparator: \.isNewline).contains("UUID=\(id)") == true { return }
        try claim(for: id, isNew: isNew)
        try format(id, for: directory)
    }

    /// Marks a disk that is about to be formatted. It must be empty, or have only the mark of an interrupted attempt.
    func claim(for id: UniqueID, isNew: Bool) throws(CommandError) {
        if belongs(to: id) { try requireUnformatted(isNew: isNew) } else { try requireUsableAndEmpty() }
        try writeMark(id)
    }

    /// Refuses to format a disk that was in use before, or that has a file system.
    func requireUnformatted(isNew: Bool) throws(CommandError) {
        // The first block of the file system is written last. Until then, `blkid` finds nothing, and returns 2.
        // For a partition, it returns 0 and describes only the entry in the table.
        let status = Subprocess.run(["blkid", "-p", path])?.status
        guard isNew, status == 2 || status == 0, signatures == nil else {
            throw CommandError(
                errno: EEXIST, "the disk \(path) no longer has the file system of its OSD: nothing was changed")
        }
    }

    private func writeMark(_ id: UniqueID, isMounted: Bool = false) throws(CommandError) {
        let descriptor = open(path, O_RDWR | O_CLOEXEC | (isMounted ? 0 : O_EXCL))
        guard descriptor >= 0 else { throw failure("cannot be opened") }
        defer { close(descriptor) }
        let claim = Self.claim(id)
        guard pwrite(descriptor, claim, claim.count, off_t(size(descriptor) - Self.tail)) == claim.count,
            fsync(descriptor) == 0
        else { throw failure("cannot be written to") }
    }

    /// Creates the file system, and gives it to the owner of `directory`.
    func format(_ id: UniqueID, for directory: String) throws(CommandError) {
        var owner = stat()
        guard stat(directory, &owner) == 0 else { throw failure("cannot be given to the owner of \(directory)") }
        guard let size else { throw failure("cannot be opened") }
        // An OSD has few files, and needs no blocks that are reserved for root.
        let arguments = [
            "mkfs.ext4", "-q", "-F", "-U", id.description, "-m", "0", "-i", "262144", "-E",
            "root_owner=\(owner.st_uid):\(owner.st_gid)", path, "\((size - Self.tail) >> 10)k",
        ]
        try Subprocess.require(arguments, from: "e2fsprogs")
    }

    /// The size of its ext4 file system; nil if it has none.
    var fileSystemSize: UInt64? {
        let superblock = read(at: 1024, 1024)
        guard superblock.count == 1024, superblock[56...57] == [0x53, 0xef] else { return nil }
        func field(_ offset: Int) -> UInt64 {
            superblock[offset..<offset + 4].reversed().reduce(0) { $0 << 8 | UInt64($1) }
        }
        // `s_blocks_count_hi`, `s_blocks_count_lo` and `s_log_block_size`.
        return (field(0x150) << 32 | field(4)) << (10 + min(field(24), 6))
    }

    /// Whether the disk has grown by more than the last block group, which ext4 may leave unused.
    var hasGrown: Bool {
        guard let size, let fileSystemSize else { return false }
        return size >= fileSystemSize + Self.tail + (128 << 20)
    }

    /// Extends the mounted file system over the disk. The mark with `id` moves to the new end first.
    func growFileSystem(marking id: UniqueID?) throws(CommandError) {
        guard let size else { throw failure("cannot be opened") }
        // Ignore a failure: some kernels forbid writes to a mounted device, and the file system also stores the id.
        if let id { try? writeMark(id, isMounted: true) }
        try Subprocess.require(["resize2fs", path, "\((size - Self.tail) >> 10)K"], from: "e2fsprogs")
    }

    private static func claim(_ id: UniqueID) -> [UInt8] {
        let text = Array("\(title)\(id)\n".utf8)
        return text + [UInt8](repeating: 0, count: 4096 - text.count)
    }

    private func size(_ descriptor: Int32) -> UInt64 { UInt64(max(0, lseek(descriptor, 0, SEEK_END))) }

    private func failure(_ what: String) -> CommandError {
        let code = errno
        return CommandError(errno: code, "the disk \(path) \(what): \(String(cString: strerror(code)))")
    }
}
