import ArgumentParser
import CommandSupport
import Glibc
import JSONTree
import Reports
import Wire

/// A qcow2 or VMDK file, which QEMU's tools read for an import.
///
/// Such a file can name other files, whose content would end up in the image. So this reads those names before QEMU opens
/// any, refuses the ones that the user has not named, and tells QEMU each file and its format.
struct ConvertedDisk {
    enum Format: String, CaseIterable, ExpressibleByArgument { case raw, qcow2, vmdk }

    private let path: String
    private let allowed: Set<String>
    private var specification = ""

    private static let package = "qemu-utils"
    private static let chainLimit = 64

    init(_ path: String, as format: Format, allowing others: [String]) throws(CommandError) {
        self.path = path
        allowed = Set(try ([path] + others).map(Self.resolve))
        specification = Self.specification(of: try describe(path, as: format, depth: 0))
    }

    /// Starts a server that ends with its only client.
    func open() throws(CommandError) -> NBDSource {
        var template = Array("/tmp/nacre-import.XXXXXX".utf8CString)
        guard let directory = mkdtemp(&template).map({ String(cString: $0) }) else { throw LocalFile.failure("/tmp") }
        let (socket, pidFile) = ("\(directory)/socket", "\(directory)/pid")
        defer { for path in [socket, pidFile, directory] { remove(path) } }
        try run(["qemu-nbd", "--read-only", "--fork", "--socket=\(socket)", "--pid-file=\(pidFile)", specification])
        do { return try NBDSource("nbd+unix:///?socket=\(socket)", called: path) } catch {
            let text = try? LocalFile.text(pidFile, atMost: 64, what: "a process id")
            if let server = text.flatMap({ pid_t($0.filter(\.isNumber)) }) { kill(server, SIGTERM) }
            throw error
        }
    }

    /// QEMU's options for a file, and for all files below it.
    private func describe(_ path: String, as format: Format, depth: Int) throws(CommandError) -> JSONValue {
        guard depth < Self.chainLimit else { throw refusal("it has more than \(Self.chainLimit) backing files") }
        var options = ["driver": .text(format.rawValue), "file": try Self.node(of: path)]
        guard format != .raw else { return .object(options) }
        let references = try DiskReferences(of: path, as: format)
        for extent in references.extents { _ = try permitted(extent, of: path, "extent") }
        var dataFile = path
        if let name = references.dataFile {
            dataFile = try permitted(name, of: path, "data file")
            options["data-file"] = try Self.node(of: dataFile)
        }
        options["backing"] = .null
        let alone = Self.specification(of: .object(options))
        let info = JSONValue(parsing: Bytes(try run(["qemu-img", "info", "--output=json", alone])))
        guard let info else { throw refusal("qemu-img has not described it") }
        let extents = info["format-specific"]?["data"]?["extents"]?.elements ?? []
        for extent in extents { _ = try permitted(extent["filename"]?.scalar ?? "", of: "./", "extent") }
        if let size = references.describedSize, size != Self.number(info["virtual-size"]) {
            throw refusal("QEMU skips extents of \(path) that are not RW or are ZERO: export the disk again")
        }
        // A file that was cut off would read as zeros. Status 3 means leaked space, which harms no data.
        if let end = Subprocess.run(["qemu-img", "check", alone]), ![0, 3].contains(end.status) {
            let reason = end.text.split(whereSeparator: \.isNewline).first ?? ""
            throw refusal("\(path) is damaged or cut off, as `qemu-img check` says: \(reason)")
        }
        let parts = extents.map { ($0["filename"]?.scalar ?? "", Self.number($0["virtual-size"]) ?? 0) }
        try requireComplete(alone, parts: parts.isEmpty ? [(dataFile, .max)] : parts)
        if let name = info["backing-filename"]?.scalar {
            let backing = try permitted(name, of: path, "backing file")
            guard let kind = info["backing-filename-format"]?.scalar.map(Format.init) ?? (format == .vmdk ? .vmdk : nil)
            else {
                throw refusal(
                    "the format of \(backing) is not recorded as raw, qcow2 or vmdk: set it with `qemu-img rebase -u`")
            }
            options["backing"] = try describe(backing, as: kind, depth: depth + 1)
        }
        return .object(options)
    }

    /// Throws if a file ends before its last data. `parts` are the files in the order of the disk, with their shares of it.
    private func requireComplete(_ disk: String, parts: [(file: String, size: UInt64)]) throws(CommandError) {
        var (needed, index, partStart) = (parts.map { _ in UInt64(0) }, 0, UInt64(0))
        // Each line has one object. Compressed data has no offset, and cannot be read if it is cut off.
        for line in try run(["qemu-img", "map", "--output=json", disk]).split(separator: "\n") {
            let entry = JSONValue(parsing: Bytes(line.drop { $0 != "{" }.prefix { $0 != "}" } + "}"))
            guard entry?["data"] == .flag(true), let start = Self.number(entry?["start"]),
                let offset = Self.number(entry?["offset"]), let length = Self.number(entry?["length"])
            else { continue }
            while index + 1 < parts.count, start - partStart >= parts[index].size {
                partStart += parts[index].size
                index += 1
            }
            needed[index] = max(needed[index], offset + length)
        }
        for ((file, _), end) in zip(parts, needed) {
            guard let size = try InputFile(file).size, (size + 511) / 512 * 512 < end else { continue }
            throw refusal("\(file) is cut off: it has \(size) of \(end) bytes")
        }
    }

    private static func number(_ value: JSONValue?) -> UInt64? { value?.scalar.flatMap { UInt64($0) } }

    /// The path of a file that `owner` names. A colon would select one of QEMU's protocols.
    private func permitted(_ name: String, of owner: String, _ role: String) throws(CommandError) -> String {
        let path = name.hasPrefix("/") ? name : "\(LocalFile.directory(of: owner))/\(name)"
        guard !name.prefix(while: { $0 != "/" }).contains(":"),
            LocalFile.resolvedPath(path).map(allowed.contains) == true
        else {
            throw CommandError(
                errno: EPERM,
                "\(self.path) refers to the \(role) '\(Text.clean(name))': if that belongs to the disk, name it with --with-file"
            )
        }
        return path
    }

    @discardableResult private func run(_ command: [String]) throws(CommandError) -> String {
        guard let end = Subprocess.run(command, textLimit: 1 << 30) else {
            throw CommandError(errno: ENOENT, "there is no program \(command[0]): install \(Self.package)")
        }
        guard end.status == 0 else {
            let first = end.text.split(whereSeparator: \.isNewline).first ?? ""
            throw refusal("\(command[0]) cannot read it: \(first.split(separator: "}': ").last ?? "")")
        }
        return end.text
    }

    private func refusal(_ reason: String) -> CommandError {
        CommandError(errno: EINVAL, "\(path): \(Text.clean(reason))")
    }

    private static func resolve(_ path: String) throws(CommandError) -> String {
        guard let resolved = LocalFile.resolvedPath(path) else { throw LocalFile.failure(path) }
        return resolved
    }

    private static func node(of path: String) throws(CommandError) -> JSONValue {
        var status = stat()
        guard stat(path, &status) == 0 else { throw LocalFile.failure(path) }
        let driver = status.st_mode & S_IFMT == S_IFBLK ? "host_device" : "file"
        return .object(["driver": .text(driver), "filename": .text(path.hasPrefix("/") ? path : "./" + path)])
    }

    private static func specification(of options: JSONValue) -> String { "json:" + String(options.bytes) }
}

/// The files that QEMU would open together with a disk file, apart from its backing file.
private struct DiskReferences {
    var dataFile: String?
    var extents: [String] = []
    /// The sum of all extents in a descriptor.
    var describedSize: UInt64?

    /// QEMU reads no longer descriptor, and no qcow2 header that is longer than a cluster.
    private static let headerBytes = 2 << 20

    init(of path: String, as format: ConvertedDisk.Format) throws(CommandError) {
        let file = try InputFile(path)
        guard file.size != nil else {
            throw CommandError(errno: EINVAL, "\(path): only a file can be converted: give one")
        }
        let head = try file.read(at: 0, Self.headerBytes)?.array ?? []
        func number(_ offset: Int, _ count: Int) -> [UInt8] { Array(head.dropFirst(offset).prefix(count)) }
        func big(_ offset: Int, _ count: Int = 4) -> UInt64 { number(offset, count).reduce(0) { $0 << 8 | UInt64($1) } }
        func little(_ offset: Int) -> UInt64 { number(offset, 8).reversed().reduce(0) { $0 << 8 | UInt64($1) } }
        if format == .qcow2 {
            // The version, the feature bit of a data file, and the extensions after the header.
            guard DiskFileFormat(beginning: Bytes(head)) == .qcow2, big(4) >= 3, big(72, 8) & 4 != 0 else { return }
            var offset = Int(big(100))
            dataFile = ""
            while offset < head.count, big(offset) != 0 {
                let length = Int(big(offset + 4))
                if big(offset) == 0x4441_5441 { dataFile = String(decoding: number(offset + 8, length), as: UTF8.self) }
                offset += 8 + (length + 7) / 8 * 8
            }
        } else if !head.starts(with: "KDMV".utf8) {
            if !head.starts(with: "COWD".utf8) { read(descriptor: head) }
        } else if little(12) == 0, little(28) != 0 {
            // A sparse extent without a capacity only carries a descriptor.
            read(descriptor: try file.read(at: min(little(28), 1 << 50) * 512, Self.headerBytes)?.array ?? [])
        }
    }

    /// This accepts more than QEMU does, so that it misses no extent.
    private mutating func read(descriptor: [UInt8]) {
        let text = String(decoding: descriptor.prefix { $0 != 0 }, as: UTF8.self)
        let lines = #/(?:RW|RDONLY|NOACCESS)\s*[-+]?\d+\s*\S+?\s*"([^"\r\n]+)/#.matchingSemantics(.unicodeScalar)
        extents = text.matches(of: lines).map { String($0.1) }
        let sizes = text.split(whereSeparator: \.isNewline).compactMap {
            $0.prefixMatch(of: #/\s*(?:RW|RDONLY|NOACCESS)\s+(\d{1,15})\s/#).flatMap { UInt64($0.1) }
        }
        describedSize = sizes.isEmpty ? nil : sizes.reduce(0) { $0 &+ $1 &* 512 }
    }
}
