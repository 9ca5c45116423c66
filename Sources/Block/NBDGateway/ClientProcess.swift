import Glibc
import Tasks

/// The local process that uses an export through a connection. Once it has exited, no client can reconnect with a stale
/// cache.
package struct ClientProcess: Hashable, Sendable {
    private let number: pid_t
    /// The process's start time, because its PID may be reused.
    private let startTime: Substring

    /// Prefixes of the names of processes that are virtual machines. Other processes may only forward the requests of
    /// another program, or may have given their connection to the kernel.
    package static let vmNamePrefixes = ["qemu-system", "qemu-kvm", "qemu:", "kvm"]

    /// Finds the process from the client's display name: `process 812 (qemu-system-x86)`, or an address. Nil if the
    /// process is on another host, if its name has none of the prefixes in `names`, or if this process may not inspect
    /// it.
    package init?(of client: String, names: [String] = Self.vmNamePrefixes) {
        let found =
            client.hasPrefix("process ")
            ? pid_t(client.dropFirst(8).prefix { $0.isNumber }) : Self.findProcess(at: client)
        guard let found, let (name, fields) = Self.state(of: found), names.contains(where: name.hasPrefix) else {
            return nil
        }
        (number, startTime) = (found, fields[Self.startField])
    }

    /// True when the process no longer exists, or is a zombie.
    package var hasEnded: Bool {
        guard let (_, fields) = Self.state(of: number) else { return true }
        return fields[Self.startField] != startTime || fields[0] == "Z" || fields[0] == "X"
    }

    /// The index of the start time among the fields after the name.
    private static let startField = 19

    /// The kernel's status of a process: its name, and the fields after it.
    private static func state(of process: pid_t) -> (name: String, fields: [Substring])? {
        // A name may contain any characters.
        guard let text = read("/proc/\(process)/stat"), let begin = text.firstIndex(of: "("),
            let end = text.lastIndex(of: ")")
        else { return nil }
        let fields = text[end...].dropFirst(2).split(separator: " ")
        guard fields.count > startField else { return nil }
        return (String(text[begin..<end].dropFirst()), fields)
    }

    // MARK: By an address

    private static func findProcess(at address: String) -> pid_t? {
        guard let colon = address.lastIndex(of: ":"), let port = UInt16(address[colon...].dropFirst()) else {
            return nil
        }
        let host = address[..<colon].drop { $0 == "[" }.prefix { $0 != "]" }
        guard let socket = findSocketInode(at: String(host), port) else { return nil }
        let link = "socket:[\(socket)]"
        for process in listDirectory("/proc").compactMap({ pid_t($0) }) {
            let files = "/proc/\(process)/fd"
            if listDirectory(files).contains(where: { readLink("\(files)/\($0)") == link }) { return process }
        }
        return nil
    }

    /// The inode of the socket with this address, from the kernel's list of this host's sockets.
    private static func findSocketInode(at host: String, _ port: UInt16) -> Substring? {
        var bytes = [UInt8](repeating: 0, count: 16)
        let isShort = inet_pton(AF_INET, host, &bytes) == 1
        guard isShort || inet_pton(AF_INET6, host, &bytes) == 1 else { return nil }
        // The list shows the words in the machine's byte order, as hexadecimal digits.
        func digits(_ bytes: ArraySlice<UInt8>) -> String {
            stride(from: bytes.startIndex, to: bytes.endIndex, by: 4).map { start in
                bytes[start..<start + 4].reversed().map { hexadecimal(Int($0), 2) }.joined()
            }.joined()
        }
        let short = digits(bytes[..<4])
        let locations =
            isShort ? [("tcp", short), ("tcp6", "0000000000000000FFFF0000" + short)] : [("tcp6", digits(bytes[...]))]
        for (file, address) in locations {
            let local = "\(address):\(hexadecimal(Int(port), 4))"
            for line in (read("/proc/net/\(file)") ?? "").split(separator: "\n").dropFirst() {
                let fields = line.split(separator: " ")
                if fields.count > 9, fields[1] == local, fields[9] != "0" { return fields[9] }
            }
        }
        return nil
    }

    private static func hexadecimal(_ number: Int, _ count: Int) -> String {
        let digits = String(number, radix: 16, uppercase: true)
        return String(repeating: "0", count: max(0, count - digits.count)) + digits
    }

    // MARK: Files of the kernel

    private static func read(_ path: String) -> String? {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return nil }
        defer { close(file) }
        var (bytes, piece) = ([UInt8](), [UInt8](repeating: 0, count: 1 << 16))
        while true {
            let count = Glibc.read(file, &piece, piece.count)
            guard count > 0 else { return count == 0 && !bytes.isEmpty ? String(decoding: bytes, as: UTF8.self) : nil }
            bytes += piece[..<count]
        }
    }

    private static func listDirectory(_ path: String) -> [String] {
        guard let directory = opendir(path) else { return [] }
        defer { closedir(directory) }
        var names: [String] = []
        while let entry = readdir(directory) {
            names.append(
                withUnsafePointer(to: &entry.pointee.d_name) {
                    $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
                })
        }
        return names
    }

    private static func readLink(_ path: String) -> String? {
        var text = [UInt8](repeating: 0, count: 64)
        let count = text.withUnsafeMutableBytes {
            readlink(path, $0.baseAddress!.assumingMemoryBound(to: CChar.self), $0.count)
        }
        return count > 0 ? String(decoding: text[..<count], as: UTF8.self) : nil
    }
}

/// The processes that have used an export and may still use it.
actor ClientProcesses {
    /// Nil for an unknown process.
    private var found: [String: ClientProcess?] = [:]

    /// How long to wait for the exit of a process that has closed its files.
    private static let exitTimeout = Duration.milliseconds(300)
    private static let exitPollInterval = Duration.milliseconds(20)

    func addClient(_ client: String) {
        found = found.filter { $0.value?.hasEnded != true }
        found[client] = .some(ClientProcess(of: client))
    }

    /// True when no client is left that could come back.
    func haveEnded() async -> Bool {
        let poller = Poller(every: Self.exitPollInterval, timeout: Self.exitTimeout)
        repeat {
            guard found.values.allSatisfy({ $0 != nil }) else { return false }
            if found.values.allSatisfy({ $0?.hasEnded == true }) { return true }
        } while await poller.next()
        return false
    }
}
