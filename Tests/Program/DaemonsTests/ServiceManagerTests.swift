import Daemons
import Glibc
import Testing

/// The notifications that systemd receives on its socket.
@Suite struct ServiceManagerTests {
    /// Binds a socket to `path`, runs `body`, and returns the first message received.
    private func received(at path: String, _ body: (String) -> Void) throws -> String {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        var name = Array(path.utf8)
        if name[0] == UInt8(ascii: "@") { name[0] = 0 }
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: name) }
        let listener = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_NONBLOCK.rawValue), 0)
        try #require(listener >= 0)
        defer { close(listener) }
        let bound = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(listener, $0, socklen_t(MemoryLayout<sa_family_t>.size + name.count))
            }
        }
        try #require(bound == 0)
        defer { if name[0] != 0 { unlink(path) } }
        body(path)
        var buffer = [UInt8](repeating: 0, count: 64)
        let count = recv(listener, &buffer, buffer.count, 0)
        return String(decoding: buffer[..<max(0, count)], as: UTF8.self)
    }

    @Test func notificationsReachTheSocket() throws {
        let name = "nacre-\(getpid())-\(UInt32.random(in: 0 ... .max))"
        for path in ["/tmp/\(name)", "@\(name)"] {
            #expect(try received(at: path) { ServiceManager.notify(.ready, at: $0) } == "READY=1")
            #expect(try received(at: path) { ServiceManager.notify(.stopping, at: $0) } == "STOPPING=1")
        }
    }

    @Test func missingSocketDoesNotBlock() {
        ServiceManager.notify(.ready, at: "/nowhere/at/all")
        ServiceManager.notify(.ready, at: "")
        ServiceManager.notify(.ready, at: String(repeating: "x", count: 200))
    }
}
