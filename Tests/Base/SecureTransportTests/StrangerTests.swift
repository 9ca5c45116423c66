import Authentication
import Conditions
import Foundation
import SecureTransport
import Testing
import Wire

/// Tests sessions against OpenSSL's programs, and with certificates that they created.
@Suite(.needs(.openssl)) struct StrangerTests {
    private let folder = FileManager.default.temporaryDirectory.appendingPathComponent("nacre-tls-\(UUID())")

    private func openssl(_ arguments: [String], in folder: URL? = nil) throws -> Process {
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        // Programs that a test starts may have other signals blocked.
        process.arguments = ["timeout", "-s", "KILL", "20", ExternalProgram.openssl.path] + arguments
        process.currentDirectoryURL = folder ?? self.folder
        process.standardError = FileHandle.nullDevice
        process.standardOutput = FileHandle.nullDevice
        return process
    }

    private func run(_ line: String) throws {
        let process = try openssl(line.split(separator: " ").map(String.init))
        try process.run()
        process.waitUntilExit()
        try #require(process.terminationStatus == 0, "openssl \(line)")
    }

    /// Creates certificates for a CA, a server and a client, with the file names that other programs use.
    private func makeCertificates() throws {
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        let new = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
        try run("req -x509 \(new) -subj /CN=authority -keyout ca-key.pem -out ca-cert.pem")
        for (role, name) in [("server", "localhost"), ("client", "vms")] {
            try run(
                "req -x509 \(new) -subj /CN=\(name) -addext subjectAltName=DNS:\(name),IP:127.0.0.1 "
                    + "-addext basicConstraints=critical,CA:FALSE -CA ca-cert.pem -CAkey ca-key.pem "
                    + "-keyout \(role)-key.pem -out \(role)-cert.pem")
        }
    }

    /// Writes the key and its hash in the form that `openssl` accepts: a session in ASN.1.
    private func sessionFile(_ secret: Secret) throws -> String {
        let key = secret.bytes.array
        let fields: [UInt8] = [2, 1, 1, 2, 2, 3, 4, 4, 2, 0x13, 0x02, 4, 0, 4, UInt8(key.count)] + key
        let text = Data([0x30, UInt8(fields.count)] + fields).base64EncodedString(options: .lineLength64Characters)
        let file = folder.appendingPathComponent("session.pem")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        try "-----BEGIN SSL SESSION PARAMETERS-----\n\(text)\n-----END SSL SESSION PARAMETERS-----\n"
            .write(to: file, atomically: true, encoding: .utf8)
        return file.path
    }

    /// Runs a session over a socket until `count` bytes have arrived or the peer closes. Returns the received text.
    private func exchange(_ session: TLSSession, _ socket: CInt, saying text: String, until count: Int) throws -> String
    {
        defer { close(socket) }
        var limit = timeval(tv_sec: 10, tv_usec: 0)
        setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
        var received: [UInt8] = [], hasSent = false
        var buffer = [UInt8](repeating: 0, count: 4096)
        while received.count < count {
            if session.isOpen, !hasSent {
                session.send(text)
                hasSent = true
            }
            session.takeOutput { _ = Glibc.send(socket, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL)) }
            let got = recv(socket, &buffer, buffer.count, 0)
            guard got > 0 else { break }
            try session.receive(Array(buffer[..<got])) { received += $0 }
        }
        return String(decoding: received, as: UTF8.self)
    }

    private func socketAt(_ path: String, listening: Bool) throws -> CInt {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: Array(path.utf8)) }
        let size = socklen_t(MemoryLayout<sockaddr_un>.size)
        let socket = Glibc.socket(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0)
        let result = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                listening ? bind(socket, $0, size) : connect(socket, $0, size)
            }
        }
        try #require(result == 0, "no socket at \(path)")
        // The timeout also applies to `accept`, in case the client never connects.
        var limit = timeval(tv_sec: 20, tv_usec: 0)
        setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
        if listening { listen(socket, 1) }
        return socket
    }

    /// Makes `openssl s_client` send "ping" to an acceptor, which replies.
    private func serve(_ session: TLSSession, _ arguments: [String]) throws -> String {
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        let path = folder.appendingPathComponent("s").path
        let listener = try socketAt(path, listening: true)
        defer { close(listener) }
        let client = try openssl(["s_client", "-unix", path, "-quiet"] + arguments)
        let input = Pipe()
        client.standardInput = input
        try client.run()
        defer { client.terminate() }
        try input.fileHandleForWriting.write(contentsOf: Data("ping".utf8))
        return try exchange(session, accept(listener, nil, nil), saying: "pong", until: 4)
    }

    @Test func opensslClientConnectsWithPresharedKey() throws {
        defer { try? FileManager.default.removeItem(at: folder) }
        let file = try sessionFile(.of(9))
        let acceptor = try TLSSession(acceptor: .acceptor, admit: { $0 == Bytes("client.admin") ? .of(9) : nil })
        // `s_client` forgets the key if the server asks for another group than its first choice.
        let arguments = ["-groups", "X25519", "-psk_identity", "client.admin", "-psk_session", file]
        #expect(try serve(acceptor, arguments) == "ping")
        #expect(acceptor.version == "TLS 1.3")
    }

    @Test func initiatorConnectsToOpensslServer() throws {
        defer { try? FileManager.default.removeItem(at: folder) }
        let file = try sessionFile(.of(9)), path = folder.appendingPathComponent("s").path
        // `s_server` accepts only short paths.
        let server = try openssl([
            "s_server", "-unix", "s", "-naccept", "1", "-nocert", "-tls1_3", "-psk_identity", "client.admin",
            "-psk_session",
            file, "-rev",
        ])
        let output = Pipe()
        server.standardOutput = output
        try server.run()
        defer { server.terminate() }
        var printed = ""
        while !printed.contains("ACCEPT") {
            let more = output.fileHandleForReading.availableData
            try #require(!more.isEmpty, "openssl s_server ended: \(printed)")
            printed += String(decoding: more, as: UTF8.self)
        }
        let session = try TLSSession(
            initiator: .initiator, showing: Credential(label: Bytes("client.admin"), secret: .of(9)))
        #expect(try exchange(session, socketAt(path, listening: false), saying: "nacre\n", until: 6) == "ercan\n")
    }

    @Test(arguments: ["-tls1_2", "-tls1_3"]) func opensslClientConnectsWithNamedKey(version: String) throws {
        defer { try? FileManager.default.removeItem(at: folder) }
        let context = try TLSContext.server(certificates: nil, wantsCertificate: false)
        let acceptor = try TLSSession(acceptor: context, admit: { $0 == Bytes("alice") ? .of(0xab, count: 16) : nil })
        let key = String(repeating: "ab", count: 16)
        #expect(try serve(acceptor, [version, "-psk_identity", "alice", "-psk", key]) == "ping")
        #expect(acceptor.version == (version == "-tls1_2" ? "TLS 1.2" : "TLS 1.3"))
    }

    @Test(arguments: ["-tls1_2", "-tls1_3"]) func opensslClientConnectsWithCertificate(version: String) throws {
        defer { try? FileManager.default.removeItem(at: folder) }
        try makeCertificates()
        let context = try TLSContext.server(certificates: folder.path, wantsCertificate: true)
        let acceptor = try TLSSession(acceptor: context)
        let files = ["-CAfile", "ca-cert.pem", "-verify_return_error", "-verify_hostname", "localhost"]
        let own = ["-cert", "client-cert.pem", "-key", "client-key.pem"]
        #expect(try serve(acceptor, [version] + files + own) == "ping")
        #expect(acceptor.peerName == "vms")
    }

    @Test func certificatesAreVerified() throws {
        defer { try? FileManager.default.removeItem(at: folder) }
        try makeCertificates()
        func pair(client: Bool, host: String, named: Credential? = nil) throws -> Pair {
            let pair = try Pair(
                TLSSession(
                    initiator: .client(certificates: named == nil ? folder.path : nil, showsCertificate: client),
                    showing: named,
                    expecting: named == nil ? host : nil),
                TLSSession(acceptor: .server(certificates: folder.path, wantsCertificate: named == nil)))
            pair.settle()
            return pair
        }
        let good = try pair(client: true, host: "127.0.0.1")
        #expect(good.initiator.isOpen && good.acceptor.isOpen && good.initiator.peerName == "localhost")
        let other = try pair(client: true, host: "example.org")
        #expect(!other.acceptor.isOpen && other.initiatorError?.reason == .unproven)
        let bare = try pair(client: false, host: "localhost")
        #expect(!bare.acceptor.isOpen && bare.acceptorError?.reason == .unproven)
        #expect(bare.initiatorError?.reason == .refused)
        // An initiator that expects authentication by key does not accept a certificate.
        let credential = Credential(label: Bytes("alice"), secret: .of(1))
        #expect(try !pair(client: false, host: "localhost", named: credential).initiator.isOpen)
    }

    /// Creates `ca-crl.pem`. With `names`, it revokes the client's certificate.
    private func makeList(names: Bool = false, _ more: String = "-crldays 1", by authority: String = "ca") throws {
        let settings = """
            [ca]
            default_ca = us
            [us]
            database = index.txt
            default_md = sha256
            """
        try settings.write(to: folder.appendingPathComponent("ca.conf"), atomically: true, encoding: .utf8)
        try Data().write(to: folder.appendingPathComponent("index.txt"))
        let start = "ca -config ca.conf -cert \(authority)-cert.pem -keyfile \(authority)-key.pem"
        if names { try run("\(start) -revoke client-cert.pem") }
        try run("\(start) -gencrl \(more) -out ca-crl.pem")
    }

    @Test func revokedCertificatesAreRefused() throws {
        defer { try? FileManager.default.removeItem(at: folder) }
        try makeCertificates()
        func pair() throws -> Pair {
            let pair = try Pair(
                TLSSession(initiator: .client(certificates: folder.path, showsCertificate: true)),
                TLSSession(acceptor: .server(certificates: folder.path, wantsCertificate: true)))
            pair.settle()
            return pair
        }
        try makeList()
        #expect(try pair().acceptor.isOpen)
        try makeList(names: true)
        let refused = try pair()
        #expect(!refused.acceptor.isOpen && refused.acceptorError?.reason == .unproven)
        #expect(refused.acceptorError?.description.contains("revoked") == true)
        #expect(refused.initiatorError?.reason == .refused)
    }

    /// An invalid or expired revocation list must not admit any client.
    @Test func invalidRevocationListIsReported() throws {
        defer { try? FileManager.default.removeItem(at: folder) }
        try makeCertificates()
        let file = folder.appendingPathComponent("ca-crl.pem")
        func expect(_ reason: String) {
            let error = #expect(throws: TLSError.self) {
                try TLSContext.server(certificates: folder.path, wantsCertificate: true)
            }
            #expect(error?.description.hasPrefix("cannot use \(file.path): ") == true)
            #expect(error?.description.contains(reason) == true, "\(error?.description ?? "")")
        }
        try makeList("-crl_lastupdate 20200101000000Z -crl_nextupdate 20200102000000Z")
        expect("expired")
        try makeList("-crl_lastupdate 20990101000000Z -crl_nextupdate 20990102000000Z")
        expect("not yet valid")
        try makeList(by: "server")
        expect("another authority")
        try makeList()
        let list = try String(contentsOf: file, encoding: .utf8)
        for text in ["", "nonsense", String(list.dropLast(60))] {
            try text.write(to: file, atomically: true, encoding: .utf8)
            expect("line")
        }
    }

    @Test func missingCertificateFileIsReported() throws {
        let error = #expect(throws: TLSError.self) {
            try TLSContext.server(certificates: "/nowhere", wantsCertificate: false)
        }
        #expect(
            error?.description
                == "cannot use /nowhere/server-cert.pem with /nowhere/server-key.pem: No such file or directory")
    }
}
