import NBDGateway
import Glibc
import Testing

@Suite struct ClientProcessTests {
    private func start(_ program: String) -> pid_t {
        var process: pid_t = 0
        var words: [UnsafeMutablePointer<CChar>?] = [strdup(program), strdup("60"), nil]
        defer { for word in words { free(word) } }
        #expect(posix_spawnp(&process, program, nil, nil, &words, environ) == 0)
        return process
    }

    @Test func killedProcessHasEnded() throws {
        let process = start("sleep")
        // The process has another name until it has called exec.
        var found: ClientProcess?
        while found == nil { found = ClientProcess(of: "process \(process) (sleep)", names: ["sleep"]) }
        #expect(found?.hasEnded == false)
        #expect(ClientProcess(of: "process \(process) (sleep)") == nil, "it is no machine")
        kill(process, SIGKILL)
        while found?.hasEnded == false {}
        waitpid(process, nil, 0)
        #expect(found?.hasEnded == true)
        #expect(ClientProcess(of: "process \(process) (sleep)", names: [""]) == nil)
    }

    @Test(arguments: [AF_INET, AF_INET6]) func processIsFoundByAddress(family: Int32) throws {
        let text = family == AF_INET ? "127.0.0.1" : "::1"
        let (listener, client) = (socket(family, 1, 0), socket(family, 1, 0))
        defer { for file in [listener, client] { close(file) } }
        var address = sockaddr_in6()
        var length = socklen_t(family == AF_INET ? MemoryLayout<sockaddr_in>.size : MemoryLayout<sockaddr_in6>.size)
        let port = try withUnsafeMutablePointer(to: &address) { pointer in
            try pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { general in
                general.pointee.sa_family = sa_family_t(family)
                if family == AF_INET {
                    pointer.withMemoryRebound(to: sockaddr_in.self, capacity: 1) {
                        _ = inet_pton(AF_INET, text, &$0.pointee.sin_addr)
                    }
                } else {
                    _ = inet_pton(AF_INET6, text, &pointer.pointee.sin6_addr)
                }
                try #require(bind(listener, general, length) == 0 && listen(listener, 1) == 0)
                try #require(getsockname(listener, general, &length) == 0)
                try #require(connect(client, general, length) == 0)
                try #require(getsockname(client, general, &length) == 0)
                return UInt16(bigEndian: pointer.pointee.sin6_port)
            }
        }
        let name = family == AF_INET ? "\(text):\(port)" : "[\(text)]:\(port)"
        let own = try #require(ClientProcess(of: name, names: [""]))
        #expect(own == ClientProcess(of: "process \(getpid())", names: [""]) && !own.hasEnded)
        #expect(ClientProcess(of: "192.0.2.1:\(port)", names: [""]) == nil)
    }
}
