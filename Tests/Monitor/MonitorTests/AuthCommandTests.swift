import Authentication
import ClusterMap
import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// `auth …`, compared with what `ceph auth` of Ceph 16 answers.
@Suite struct AuthCommandTests {
    private func entities(_ reply: CommandReply) throws -> [EntityReport] { try [EntityReport](json: reply.output) }

    @Test func entityIsCreatedShownChangedAndRemoved() throws {
        let world = try World()
        let client = world.open(.client)
        let caps = ["entity": "client.x", "caps mon": "profile rbd", "caps osd": "profile rbd pool=vms"]
        let made = try entities(try world.command(client, 1, "auth get-or-create", caps))
        #expect(made.count == 1 && made[0].caps.isEmpty)
        let secret = try #require(Secret(text: made[0].key))
        #expect(secret.bytes.count == 16)
        // Repeating the command returns the same key, even without capabilities.
        #expect(try entities(try world.command(client, 2, "auth get-or-create", caps)) == made)
        #expect(try entities(try world.command(client, 3, "auth get-or-create", ["entity": "client.x"])) == made)
        let other = caps.merging(["caps osd": "profile rbd pool=vmsx"]) { $1 }
        let refused = try world.command(client, 4, "auth get-or-create", other)
        #expect(
            refused.errno == EINVAL && refused.message.hasPrefix("key for client.x exists but cap osd does not match"))
        let shown = try entities(try world.command(client, 5, "auth get", ["entity": "client.x"]))
        #expect(shown[0].caps == ["mon": "profile rbd", "osd": "profile rbd pool=vms"])
        #expect(
            try world.command(client, 6, "auth caps", ["entity": "client.x", "caps mon": "allow r"]).message
                == "updated caps for client.x")
        #expect(
            try entities(try world.command(client, 7, "auth get", ["entity": "client.x"]))[0].caps == ["mon": "allow r"]
        )
        let turned = try entities(try world.command(client, 8, "auth rotate", ["entity": "client.x"]))
        #expect(turned[0].key != made[0].key && turned[0].caps == ["mon": "allow r"])
        #expect(try world.command(client, 9, "auth rm", ["entity": "client.x"]).message == "updated")
        let gone = try world.command(client, 10, "auth rm", ["entity": "client.x"])
        #expect(gone.errno == 0 && gone.message == "entity client.x does not exist")
        #expect(try world.command(client, 11, "auth get", ["entity": "client.x"]).errno == ENOENT)
    }

    @Test func keyKeepsRequestedType() throws {
        let world = try World()
        let client = world.open(.client)
        func secret(_ number: UInt64, _ words: String, _ type: String?) throws -> Secret? {
            var arguments = ["entity": "client.x"]
            arguments["key_type"] = type
            return Secret(text: try entities(try world.command(client, number, words, arguments))[0].key)
        }
        let made = try secret(1, "auth get-or-create", "aes256k"), turned = try secret(2, "auth rotate", nil)
        #expect(made?.cipher == .aes256k && made?.bytes.count == 32)
        #expect(turned?.cipher == .aes256k && turned != made)
        let older = try secret(3, "auth rotate", "aes")
        #expect(older?.cipher == .aes && older?.bytes.count == 16)
        let unknown = try world.command(client, 4, "auth add", ["entity": "client.y", "key_type": "des"])
        #expect(unknown.errno == EINVAL && unknown.message.contains("aes or aes256k"))
    }

    @Test(arguments: [FormatLevel(rawValue: 2), FormatLevel(rawValue: 3)]) func newKeyTypeRequiresLevel3(
        level: FormatLevel
    ) throws {
        let world = try World { $0.flags.level = level }
        let client = world.open(.client), expected: Int32 = level == FormatLevel(rawValue: 3) ? 0 : EOPNOTSUPP
        let secret = try #require(Secret(Bytes(repeating: 7, count: 32), cipher: .aes256k))
        try world.command(client, 1, "auth add", ["entity": "client.x"])
        let keyring = Bytes("[client.x]\nkey = \(secret.text)\ncaps mon = \"allow r\"\n")
        let replies = [
            try world.command(client, 2, "auth import", input: keyring),
            try world.command(client, 3, "auth rotate", ["entity": "client.x", "key_type": "aes256k"]),
            try world.command(client, 4, "auth add", ["entity": "client.y", "key_type": "aes256k"]),
        ]
        #expect(replies.map(\.errno) == [expected, expected, expected])
    }

    @Test(
        arguments: [
            ("auth get", ["entity": "client.nope"], ENOENT), ("auth export", ["entity": "client.nope"], ENOENT),
            ("auth get-key", ["entity": "client.nope"], ENOENT), ("auth rotate", ["entity": "client.nope"], ENOENT),
            ("auth caps", ["entity": "client.nope", "caps mon": "allow r"], ENOENT), ("auth get", [:], EINVAL),
            ("auth get-or-create", ["entity": "bogus"], EINVAL), ("auth caps", ["entity": "client.nope"], EINVAL),
            ("auth get-or-create", ["entity": "client.q", "caps mon": "allo r"], EINVAL),
            ("auth get-or-create", ["entity": "client.q", "caps foo": "allow r"], EINVAL), ("auth import", [:], EINVAL),
        ] as [(String, [String: String], Int32)])
    func invalidArgumentsAreRejected(words: String, arguments: [String: String], errno: Int32) throws {
        let world = try World()
        let epoch = world.map.epoch
        let reply = try world.command(world.open(.client), 1, words, arguments)
        #expect(reply.errno == errno && !reply.message.isEmpty && world.map.epoch == epoch)
    }

    @Test func keyringsAreImportedAndExported() throws {
        let world = try World()
        let client = world.open(.client)
        let text = """
            [client.admin]
            \tkey = AQA+Cilrn5EVGRAAi1j0bFzRSpZl08OMHjh+rA==
            \tcaps mon = "allow *"
            \tcaps osd = "allow rwx pool=rbd"
            [client.b]
            \tkey = AQBBCilrOcb1MBAA6TAzOsxue55GqLAaPDAx1A==
            \tcaps mgr = "profile rbd"

            """
        #expect(try world.command(client, 1, "auth import", input: Bytes(text)).message == "imported keyring")
        #expect(try entities(try world.command(client, 2, "auth export")).keyring == text)
        let without = "[client.c]\nkey = AQBBCilrOcb1MBAA6TAzOsxue55GqLAaPDAx1A=="
        let refused = try world.command(client, 3, "auth import", input: Bytes(text + without))
        #expect(refused.errno == EINVAL && refused.message.contains("client.c has no caps"))
        // `auth add` takes the key from the file.
        let added = ["entity": "client.c", "caps mon": "allow r"]
        #expect(try world.command(client, 4, "auth add", added, input: Bytes(without)).errno == 0)
        #expect(try world.command(client, 5, "auth add", added, input: Bytes(without)).errno == 0)
        #expect(
            try world.command(client, 6, "auth add", ["entity": "client.c", "caps mon": "allow rw"]).errno == EINVAL)
        #expect(try world.command(client, 7, "auth add", ["entity": "client.d"], input: Bytes(without)).errno == EINVAL)
        #expect(
            try KeyReport(json: try world.command(client, 8, "auth print_key", ["entity": "client.c"]).output).key
                == "AQBBCilrOcb1MBAA6TAzOsxue55GqLAaPDAx1A==")
    }

    /// Every peer may read maps, but not keys.
    @Test func keysAreStoredWithTheEpochAndNeverInMaps() throws {
        let world = try World()
        let client = world.open(.client)
        let epoch = world.map.epoch
        world.receive(.subscribe(have: epoch), from: client)
        let made = try entities(try world.command(client, 1, "auth get-or-create", ["entity": "client.x"]))
        #expect(world.map.epoch == epoch.next)
        let secret = try #require(Secret(text: made[0].key)).bytes.array
        for (_, message) in world.sent {
            guard case .maps(let update) = message else { continue }
            for bytes in update.increments + [update.full ?? .empty] { #expect(!bytes.array.contains(secret)) }
            // OSDs would mistake an empty epoch for a lost one.
            for bytes in update.increments { #expect(try !OSDMap.Increment(decoding: bytes).isEmpty) }
        }
        try world.restart()
        let after = world.open(.client)
        #expect(try entities(try world.command(after, 1, "auth get", ["entity": "client.x"]))[0].key == made[0].key)
    }

    @Test func uncommittedKeyIsLostWithItsEpoch() throws {
        let world = try World()
        world.commitsAtOnce = false
        world.ask(world.open(.client), 1, "auth get-or-create", ["entity": "client.x"])
        #expect(world.ends.isEmpty)
        try world.restart()
        #expect(try world.command(world.open(.client), 1, "auth get", ["entity": "client.x"]).errno == ENOENT)
        world.ask(world.open(.client), 1, "auth get-or-create", ["entity": "client.x"])
        try world.restart(storingProposal: true)
        #expect(try world.command(world.open(.client), 1, "auth get", ["entity": "client.x"]).errno == 0)
    }
}
