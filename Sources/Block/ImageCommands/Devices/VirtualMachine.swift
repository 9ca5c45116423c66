import CommandSupport
import FoundationEssentials
import Glibc

/// A running QEMU, controlled through its QMP socket. QEMU notifies the guest when a disk is resized.
final class VirtualMachine {
    /// The maximum size of a reply. A machine with the largest possible number of disks sends less.
    private static let maxReplyBytes = 8 << 20
    private static let timeoutSeconds = 30
    /// How long a reconnected NBD disk waits for an unavailable gateway. Its previous setting cannot be read.
    private static let reconnectSeconds = 300

    private let path: String
    private let socket: Int32
    private var input: [UInt8] = []

    /// Connects, and negotiates the protocol.
    init(_ path: String) throws(CommandError) {
        self.path = path
        var name = sockaddr_un()
        name.sun_family = sa_family_t(AF_UNIX)
        guard path.utf8.count < MemoryLayout.size(ofValue: name.sun_path) else {
            throw CommandError(errno: ENAMETOOLONG, "\(path) is too long for a socket")
        }
        withUnsafeMutableBytes(of: &name.sun_path) { $0.copyBytes(from: path.utf8) }
        socket = Glibc.socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        var time = timeval(tv_sec: Self.timeoutSeconds, tv_usec: 0)
        setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &time, socklen_t(MemoryLayout<timeval>.size))
        let result = withUnsafePointer(to: &name) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                connect(socket, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
            }
        }
        guard result == 0 else {
            let reason = errno
            throw CommandError(
                errno: reason, "no virtual machine answers at \(path): \(String(cString: strerror(reason)))")
        }
        // QEMU's greeting.
        _ = try readLine()
        let _: Empty = try execute(Request<Empty>(execute: "qmp_capabilities"))
    }

    deinit { close(socket) }

    private struct Empty: Codable {}

    private struct Request<Arguments: Encodable>: Encodable {
        var execute: String
        var arguments: Arguments?
    }

    private struct Reply<Result: Decodable>: Decodable {
        struct Failure: Decodable { var desc: String }
        var `return`: Result?
        var error: Failure?
    }

    private struct Disk: Decodable {
        struct Medium: Decodable {
            enum CodingKeys: String, CodingKey {
                case file
                case node = "node-name"
                case driver = "drv"
            }
            var file: String
            var driver: String
            var node: String?
            /// The file below filter layers.
            var source: String { MachineDisk.file(below: file) }
        }
        var inserted: Medium?
    }

    private struct Node: Encodable {
        enum CodingKeys: String, CodingKey { case node = "node-name" }
        var node: String
    }

    private struct Line: Encodable {
        enum CodingKeys: String, CodingKey { case line = "command-line" }
        var line: String
    }

    /// QEMU's options for an NBD disk. The layers above it decide whether discards free space.
    private struct Export: Encodable {
        enum CodingKeys: String, CodingKey {
            case node = "node-name"
            case driver, discard, export, server, cache
            case delay = "reconnect-delay"
        }
        struct Server: Encodable {
            var type: String
            var path: String?
            var host: String?
            var port: String?
        }
        struct Cache: Encodable { var direct = true }
        var node: String
        var driver = "nbd"
        var discard = "unmap"
        var export: String
        var server: Server
        var cache = Cache()
        var delay = VirtualMachine.reconnectSeconds

        init(_ node: String, _ source: MachineDisk.NetworkSource) {
            self.node = node
            export = source.export
            switch source.gateway {
            case .unix(let path): server = Server(type: "unix", path: path)
            case .tcp(let host, let port): server = Server(type: "inet", host: host, port: "\(port)")
            }
        }
    }

    private struct Resize: Encodable {
        enum CodingKeys: String, CodingKey {
            case node = "node-name"
            case size
        }
        var node: String
        var size: UInt64
    }

    /// Throws when the machine has no disk with this image.
    func requireDisk(_ image: MachineDisk) throws(CommandError) { _ = try queryMedia(image) }

    private func queryMedia(_ image: MachineDisk) throws(CommandError) -> [Disk.Medium] {
        let disks: [Disk] = try execute(Request<Empty>(execute: "query-block"))
        let media = disks.compactMap(\.inserted).filter { image.isReferenced(by: $0.source) }
        guard !media.isEmpty else {
            throw CommandError(errno: ENODEV, "the virtual machine at \(path) has no disk that is this image")
        }
        return media
    }

    /// Resizes the disks with this image. Throws when the machine has none.
    func resize(_ image: MachineDisk, to size: UInt64) throws(CommandError) {
        let media = try queryMedia(image)
        for source in Set(media.compactMap { MachineDisk.NetworkSource($0.source) }) { try reconnect(source) }
        for node in media.compactMap(\.node) {
            let _: Empty = try execute(Request(execute: "block_resize", arguments: Resize(node: node, size: size)))
        }
    }

    /// QEMU reads an export's size only when it connects. So this switches QEMU's disks to a new connection, without
    /// losing a request. Simply closing the old connection would fail the next request, unless QEMU was configured to
    /// wait.
    private func reconnect(_ source: MachineDisk.NetworkSource) throws(CommandError) {
        let nodes: [Disk.Medium] = try execute(Request<Empty>(execute: "query-named-block-nodes"))
        let names = Set(nodes.compactMap(\.node))
        let users = nodes.filter { MachineDisk.NetworkSource($0.file) == source }
        let above = users.filter { $0.driver == "raw" }.compactMap(\.node)
        guard !above.isEmpty else {
            throw CommandError(
                errno: ENOTSUP,
                "the disk of the virtual machine at \(path) cannot be resized, because it uses the export "
                    + "directly: put driver=raw above driver=nbd")
        }
        var number = 0
        for node in above {
            while names.contains("nacre-\(number)") { number += 1 }
            let new = "nacre-\(number)"
            number += 1
            let _: Empty = try execute(Request(execute: "blockdev-add", arguments: Export(new, source)))
            // `blockdev-reopen` only works for nodes with a name, and resets options that are not repeated.
            let line = Line(line: "qemu-io \(node) \"reopen -o file=\(new)\"")
            let complaint: String = try execute(Request(execute: "human-monitor-command", arguments: line))
            guard complaint.isEmpty else {
                removeBlockNode(new)
                throw CommandError(
                    errno: EIO,
                    "the virtual machine at \(path): \(complaint.split(whereSeparator: \.isNewline).joined(separator: " "))"
                )
            }
        }
        for node in users where node.driver == "nbd" {
            if let old = node.node { removeBlockNode(old) }
        }
    }

    /// Nodes that QEMU has created automatically are removed automatically.
    private func removeBlockNode(_ node: String) {
        let _: Empty? = try? execute(Request(execute: "blockdev-del", arguments: Node(node: node)))
    }

    private func execute<Result: Decodable>(_ request: Request<some Encodable>) throws(CommandError) -> Result {
        guard let words = try? JSONEncoder().encode(request) else { throw protocolError }
        let bytes = [UInt8](words) + [UInt8(ascii: "\n")]
        guard send(socket, bytes, bytes.count, Int32(MSG_NOSIGNAL)) == bytes.count else { throw protocolError }
        while true {
            // Asynchronous events may arrive in between. They contain neither an error nor a result.
            guard let reply = try? JSONDecoder().decode(Reply<Result>.self, from: Data(try readLine())) else {
                throw protocolError
            }
            if let error = reply.error {
                throw CommandError(errno: EIO, "the virtual machine at \(path): \(error.desc)")
            }
            if let result = reply.return { return result }
        }
    }

    private func readLine() throws(CommandError) -> [UInt8] {
        while true {
            if let end = input.firstIndex(of: UInt8(ascii: "\n")) {
                let line = Array(input[..<end])
                input.removeFirst(end + 1)
                return line
            }
            var buffer = [UInt8](repeating: 0, count: 1 << 16)
            let count = recv(socket, &buffer, buffer.count, 0)
            guard count > 0, input.count < Self.maxReplyBytes else { throw protocolError }
            input += buffer[..<count]
        }
    }

    private var protocolError: CommandError {
        CommandError(
            errno: EPROTO, "the server at \(path) is not a QEMU virtual machine, or it is busy: give its QMP socket")
    }
}
