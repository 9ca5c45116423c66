import Authentication
import Conditions
import Foundation
import NBD
import Testing
import Wire

/// Third-party clients with and without TLS, using pre-shared keys.
@Suite(.serialized, .timeLimit(.minutes(2))) struct EncryptionTests {
    private static let key = String(repeating: "0123456789abcdef", count: 4)

    private func withServer(
        isRequired: Bool = true, access: ExportAccess? = nil, apart: Bool = false,
        _ body: (RunningServer, _ keys: String) async throws -> Void
    ) async throws {
        let scratch = try TemporaryDirectory()
        let keys = scratch.path("keys.psk")
        try Data("alice:\(Self.key)\nbob:\(Self.key)\n".utf8).write(to: URL(fileURLWithPath: keys))
        var encryption = try ServerEncryption(keyFile: keys)
        encryption.isRequired = isRequired
        try await RunningServer.with(
            encryption: encryption, access: access, apart: apart,
            { [MemoryExport(size: 32 << 20, later: $0), MemoryExport(name: "other", size: 1 << 20, later: $0)] }
        ) { try await body($0, keys) }
    }

    private func uri(_ running: RunningServer, _ user: String, _ keys: String, _ export: String = "memory") -> String {
        "nbds+unix://\(user)@/\(export)?socket=\(running.unix)&tls-psk-file=\(keys)"
    }

    @Test(.whenOptimised, .needs(.nbdcopy, .nbdinfo), arguments: [false, true]) func libnbdReadsBackData(apart: Bool)
        async throws
    {
        let nbdcopy = Tool(.nbdcopy), nbdinfo = Tool(.nbdinfo)
        try await withServer(apart: apart) { running, keys in
            let uri = uri(running, "alice", keys)
            #expect(try await nbdinfo.succeed([uri]).contains("with TLS"))
            var random = Seeded(seed: 9)
            let data = Data((0..<(32 << 20) / 8).flatMap { _ in withUnsafeBytes(of: random.next()) { Array($0) } })
            let from = running.scratch.path("from"), to = running.scratch.path("to")
            try data.write(to: URL(fileURLWithPath: from))
            try await nbdcopy.succeed([from, uri])
            try await nbdcopy.succeed([uri, to])
            #expect(try Data(contentsOf: URL(fileURLWithPath: to)) == data)
        }
    }

    /// The payload of a refused write is skipped as it is decrypted. Large payloads span many TLS records.
    @Test(.needs(.pythonWithNBD)) func refusedAndLargeWritesKeepStreamInSync() async throws {
        let python = Tool(.pythonWithNBD)
        let script = """
            import nbd, sys, errno
            h = nbd.NBD()
            h.set_strict_mode(0)
            h.set_uri_allow_local_file(True)
            h.connect_uri(sys.argv[1])
            size = h.get_size()
            for length in 1, 512, 100000, 32 << 20:
                try: h.pwrite(b'x' * length, size - length + 1)
                except nbd.Error as e: assert e.errnum == errno.ENOSPC, e.string
                else: raise AssertionError('a write past the end')
                data = bytes(range(256)) * (length // 256 + 1)
                h.pwrite(data[:length], size - length)
                assert h.pread(length, size - length) == data[:length]
            h.shutdown()
            """
        try await withServer { running, keys in
            try await python.succeed(["-c", script, uri(running, "bob", keys)])
        }
    }

    @Test(.needs(.nbdinfo)) func clientWithoutKeyIsRejected() async throws {
        let nbdinfo = Tool(.nbdinfo)
        try await withServer { running, keys in
            let plain = try await nbdinfo.run([running.unix.uri(export: "memory")])
            #expect(plain.status != 0, "it is served without TLS")
            let wrong = running.scratch.path("wrong.psk")
            let text = "alice:\(String(Self.key.reversed()))\nmallory:\(Self.key)\n"
            try Data(text.utf8).write(to: URL(fileURLWithPath: wrong))
            for user in ["alice", "mallory"] {
                #expect(try await nbdinfo.run([uri(running, user, wrong)]).status != 0, "\(user)")
            }
            // Plaintext that follows STARTTLS is not parsed as an option.
            let client = try RawClient(running.tcp)
            await client.send(
                ClientBytes.flags() + ClientBytes.option(OptionCode.startTLS) + ClientBytes.go("memory")
                    + ClientBytes.read(0, 512))
            let received = await client.receiveToEnd()
            let expected = ServerBytes.greeting + ServerBytes.option(OptionCode.startTLS, .ack)
            #expect(Array(received.prefix(expected.count)) == expected && received.count < expected.count + 100)
        }
        // Incomplete or invalid TLS handshakes do not block other clients.
        try await withServer { running, keys in
            let hello: [UInt8] = [0x16, 3, 1, 0, 200, 1, 0, 0, 196, 3, 3]
            for length in 0...hello.count {
                let client = try RawClient(running.unix)
                await client.send(ClientBytes.flags() + ClientBytes.option(OptionCode.startTLS) + hello.prefix(length))
                if length % 2 == 1 { client.hangUp() }
            }
            #expect(try await nbdinfo.run([uri(running, "bob", keys)]).status == 0)
        }
        try await withServer(isRequired: false) { running, _ in
            let plain = try await nbdinfo.run([running.unix.uri(export: "memory")])
            #expect(plain.status == 0, "it is offered only")
        }
    }

    @Test(.needs(.nbdinfo)) func usersOpenOnlyAllowedExports() async throws {
        let nbdinfo = Tool(.nbdinfo)
        let access = ExportAccess([
            .init(user: "alice", export: "memory"), .init(user: "bob", export: "memory"),
            .init(user: "bob", export: "other"),
        ])
        for isRequired in [true, false] {
            try await withServer(isRequired: isRequired, access: access) { running, keys in
                for (user, export, isAllowed) in [
                    ("alice", "memory", true), ("alice", "other", false), ("bob", "other", true),
                    ("bob", "nothing", false),
                ] {
                    let outcome = try await nbdinfo.run(["--size", uri(running, user, keys, export)])
                    #expect((outcome.status == 0) == isAllowed, "\(user) \(export): \(outcome.errors)")
                }
                let list = try await nbdinfo.succeed(["--list", uri(running, "alice", keys)])
                #expect(list.contains("memory") && !list.contains("\"other\""), "\(list)")
                #expect(
                    try await nbdinfo.run([running.unix.uri(export: "memory")]).status != 0, "nobody knows who it is")
            }
        }
    }

    @Test func keyFilesOfPsktoolAreParsed() throws {
        let keys = try KeyFile.parse(Array("alice:\(Self.key)\na:b:\(Self.key.uppercased())\n".utf8)[...], from: "f")
        #expect(Set(keys.keys) == ["alice", "a:b"] && keys["alice"] == keys["a:b"])
        // As in GnuTLS: names in hexadecimal, trailing blanks, and lines that are not keys.
        let others = try KeyFile.parse(Array("# ours: new\n\nnone\n#c3bc0a:\(Self.key) \t\r\n".utf8)[...], from: "f")
        #expect(others == ["ü\n": keys["alice"]])
        for (text, reason) in [
            ("", "f has no keys"), ("nonsense\n# a: b\n", "f has no keys"), ("alice:12", "f line 1"),
            ("nonsense\nx:\(Self.key)\ny:1\n", "f line 3"),
            (":\(Self.key)", "f line 1"), ("a:\(Self.key)0", "f line 1"), ("a:\(Self.key.dropLast())g", "f line 1"),
        ] {
            let failure = #expect(throws: KeyFile.Failure.self) { try KeyFile.parse(Array(text.utf8)[...], from: "f") }
            #expect(failure?.description.hasPrefix(reason) == true, "\(text)")
        }
        #expect(throws: KeyFile.Failure.self) { try KeyFile.read("/nowhere/keys.psk") }
    }
}
