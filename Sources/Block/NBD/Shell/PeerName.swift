import Glibc
import NIOCore
import NIOPosix
import Sockets

/// A client's display name: its address, or its process if it is on this host.
package enum PeerName {
    /// `10.0.0.7:40112`, or `process 812 (qemu-system-x86)`.
    package static func of(_ channel: any Channel) -> String {
        if let address = channel.remoteAddress, let host = address.ipAddress, let port = address.port {
            return host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
        }
        let name = try? channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(
            of: NIOBSDSocket.Handle.self
        ) { of($0) }
        return name ?? "unix socket"
    }

    /// The address in a client's name, without the port; nil for a process.
    package static func address(in name: String) -> String? {
        guard !name.contains(" "), let colon = name.lastIndex(of: ":") else { return nil }
        return unmapped(String(name[..<colon].drop { $0 == "[" }.prefix { $0 != "]" }))
    }

    /// Removes the prefix with which a listener for IPv6 shows addresses of IPv4.
    package static func unmapped(_ address: String) -> String {
        address.hasPrefix("::ffff:") && address.contains(".") ? String(address.dropFirst(7)) : address
    }

    /// True if `text` is the client's name, its address, or the id of its process.
    package static func matches(_ name: String, _ text: String) -> Bool {
        name == text || address(in: name) == text
            || ["process \(text) ", "\(text) ("].contains { (name + " ").hasPrefix($0) }
    }

    /// The process at the other end of a unix socket.
    package static func of(_ socket: CInt) -> String {
        guard let process = PeerCredentials(of: socket)?.process, process > 0 else { return "unix socket" }
        return "process \(process)" + (name(of: process).map { " (\($0))" } ?? "")
    }

    private static func name(of process: pid_t) -> String? {
        guard let file = fopen("/proc/\(process)/comm", "r") else { return nil }
        defer { fclose(file) }
        var line = [UInt8](repeating: 0, count: 64)
        let count = fread(&line, 1, line.count, file)
        return String(decoding: line[..<count].prefix { $0 >= 0x20 && $0 != 0x7f }, as: UTF8.self)
    }
}
