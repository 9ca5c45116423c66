import Authentication
import ClientTestSupport
import S3
import SecureTransport
import Testing
import Wire

/// Encrypted content, and content in a bucket's own pool.
@Suite struct EncryptionTests {
    private let fixture: Fixture
    private static let ofCluster = ["x-amz-server-side-encryption": "AES256"]

    init() async throws {
        fixture = try await Fixture()
        try await fixture.must("PUT", "/mails")
    }

    private static func ofClient(_ byte: UInt8 = 1, prefix: String = "x-amz-") -> [String: String] {
        let (key, name) = (Bytes(repeating: byte, count: 32), prefix + "server-side-encryption-customer-")
        return [
            name + "algorithm": "AES256", name + "key": Base64.encode(key),
            name + "key-md5": Base64.encode(Digest.of(key, .md5)),
        ]
    }

    private static func content(_ size: Int) -> [UInt8] {
        var content = (0..<251).map { UInt8($0) }
        while content.count < size { content += content }
        return Array(content[..<size])
    }

    private func addDataPool() async throws -> MemoryPool {
        let pool = MemoryPool(name: "cold", id: PoolID(9))
        fixture.data.joinCluster(pool)
        try await fixture.store.catalog.setDataPool(pool.id, of: "mails")
        return pool
    }

    @Test(arguments: [0, 1, 2048, 2049, 32_768, 32_769, 300_000, 9_000_000], [false, true])
    func rangesOfEncryptedContentReadBack(size: Int, hasDataPool: Bool) async throws {
        let pool = hasDataPool ? try await addDataPool() : nil
        let content = Self.content(size)
        #expect(await fixture.ask("PUT", "/mails/a", content, Self.ofClient(), pieces: 100_000).status == 200)
        #expect(try await fixture.ask("GET", "/mails/a", [], Self.ofClient()).bytes == content)
        for start in [0, 1, 32_767, 32_768, 4_194_300, 8_388_600, size - 1] where (0..<size).contains(start) {
            let fields = Self.ofClient().merging(["range": "bytes=\(start)-\(start + 40_000)"]) { $1 }
            #expect(
                try await fixture.ask("GET", "/mails/a", [], fields).bytes == Array(content[start...].prefix(40_001)))
        }
        if let pool { #expect(pool.objects.names.count == (size < 256 << 10 ? 0 : size >> 22 + 1)) }
        try await fixture.must("DELETE", "/mails/a")
        try await fixture.store.sweep(isAll: true)
        #expect(fixture.data.objects.names.isEmpty && pool?.objects.names.isEmpty != false)
    }

    private static func setting(blocking type: String, hasDefault: Bool = true) -> String {
        let method =
            "<ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault>"
        return "<ServerSideEncryptionConfiguration><Rule>\(hasDefault ? method : "")<BlockedEncryptionTypes>"
            + "<EncryptionType>\(type)</EncryptionType></BlockedEncryptionTypes></Rule></ServerSideEncryptionConfiguration>"
    }

    @Test(arguments: ["NONE", "SSE-C"], [false, true]) func bucketBlocksKeysOfClients(type: String, hasDefault: Bool)
        async throws
    {
        try await fixture.must("PUT", "/mails?encryption", Self.setting(blocking: type, hasDefault: hasDefault))
        #expect(try await fixture.text("GET", "/mails?encryption").contains(type))
        for (method, path) in [("PUT", "/mails/a"), ("POST", "/mails/a?uploads")] {
            #expect(await fixture.status(method, path, "", Self.ofClient()) == (type == "NONE" ? 200 : 403))
        }
        #expect(
            (try await fixture.must("PUT", "/mails/b", "text")["x-amz-server-side-encryption"] != nil) == hasDefault)
        #expect(await fixture.status("PUT", "/mails?encryption", Self.setting(blocking: "other")) == 400)
    }

    @Test func blockedTypesAreNotStoredBelowLevel12() async throws {
        let old = try await Fixture(level: FormatLevel(rawValue: 11))
        try await old.must("PUT", "/mails")
        try await old.must("PUT", "/mails?encryption", Self.setting(blocking: "NONE"))
        #expect(await old.status("PUT", "/mails?encryption", Self.setting(blocking: "SSE-C")) == 501)
        #expect(try await !old.text("GET", "/mails?encryption").contains("Blocked"))
    }

    @Test func scarceMemoryStillStoresWholeSegments() async throws {
        _ = try await addDataPool()
        let (tight, content) = (fixture.another(memory: MemoryBudget(buffers: 5 << 20)), Self.content(5_000_000))
        #expect(await tight.ask("PUT", "/mails/a", content, Self.ofCluster, pieces: 70_001).status == 200)
        for gateway in [tight, fixture] { #expect(try await gateway.ask("GET", "/mails/a").bytes == content) }
    }

    @Test func crashLeavesNoOrphansInDataPool() async throws {
        let (pool, content) = (try await addDataPool(), Self.content(13_000_000))
        for stop in 1...4 {
            let gateway = fixture.another(run: UInt64(100 + stop))
            pool.begin(stopsBefore: stop)
            let status = await gateway.ask("PUT", "/mails/a", content, pieces: 1 << 20).status
            await gateway.store.collector.finish()
            pool.begin()
            #expect(pool.objects.names.count == stop && (status == 200) == (stop == 4))
            try await fixture.store.contentTracker.recover(gateway.store.instance)
            #expect(pool.objects.names.count == (status == 200 ? 4 : 0))
        }
    }

    @Test func clientKeyIsNeededAndHidesDigests() async throws {
        let sum = Base64.encode(Digest.of(Bytes("secret")))
        let tag = try await fixture.must(
            "PUT", "/mails/a", "secret", Self.ofClient().merging(["x-amz-checksum-sha256": sum]) { $1 })["ETag"]
        #expect(tag?.contains(Digest.of(Bytes("secret"), .md5).hexadecimal) == false)
        #expect(
            [await fixture.status("GET", "/mails/a"), await fixture.status("HEAD", "/mails/a", "", Self.ofClient(2))]
                == [400, 400])
        let read = try await fixture.must(
            "GET", "/mails/a", "", Self.ofClient().merging(["x-amz-checksum-mode": "ENABLED"]) { $1 })
        #expect(read["x-amz-checksum-sha256"] == sum)
        let stored = fixture.index.objects.objects.values.flatMap { $0.omap.values.map { String($0) } }
        #expect(
            stored.contains { $0.contains("x-amz-checksum") }
                && !stored.contains { $0.contains("secret") || $0.contains(sum) })
        var direct = fixture
        direct.peer = "192.0.2.1"
        #expect(await direct.status("GET", "/mails/a", "", Self.ofClient()) == 400)
    }

    @Test func partsAndCopiesAreEncryptedAgain() async throws {
        let key = Self.ofClient()
        let upload = try await fixture.beginUpload(
            "/mails/a", key.merging(["x-amz-checksum-algorithm": "CRC32"]) { $1 })
        #expect(await fixture.status("PUT", upload + "&partNumber=1", "part", Self.ofClient(2)) == 400)
        let part = try await fixture.must("PUT", upload + "&partNumber=1", "part", key)
        let sum = "<ChecksumCRC32>\(part["x-amz-checksum-crc32"] ?? "")</ChecksumCRC32>"
        for _ in 0..<2 { #expect(await fixture.complete(upload, part["ETag"], key, more: sum).status == 200) }
        let source = Self.ofClient(prefix: "x-amz-copy-source-").merging(["x-amz-copy-source": "mails/a"]) { $1 }
        try await fixture.must("PUT", "/mails/b", "", source.merging(Self.ofCluster) { $1 })
        let copy = try await fixture.must("GET", "/mails/b")
        #expect(try await copy.text == "part" && copy["x-amz-server-side-encryption"] == "AES256")
    }

    @Test(arguments: [5, 5000]) func copyOntoItselfRotatesTheMasterKey(size: Int) async throws {
        let (content, newer) = (Self.content(size), "2 " + String(repeating: "B", count: 42) + "A=")
        for name in ["a", "b"] {
            #expect(await fixture.ask("PUT", "/mails/\(name)", content, Self.ofCluster).status == 200)
        }
        fixture.store.masterKeys.load(try MasterKeys("\(newer)\r\n# old\n\(Fixture.masterKey)"))
        try await fixture.must("PUT", "/mails/a", "", Self.ofCluster.merging(["x-amz-copy-source": "mails/a"]) { $1 })
        fixture.store.masterKeys.load(try MasterKeys(newer))
        #expect(try await fixture.ask("GET", "/mails/a").bytes == content)
        #expect(try await fixture.text("GET", "/mails/b").contains("master key 1"))
        fixture.store.masterKeys.load(nil)
        #expect(await fixture.status("PUT", "/mails/c", "", Self.ofCluster) == 501)
    }

    @Test func gatewayIsUnhealthyWhileObjectsNeedAKeyThatItLacks() async throws {
        let outdated = fixture.another()
        func healthStatus() async throws -> Int {
            try await outdated.store.health.checkMasterKeys()
            return await outdated.unsigned("GET", "/swift/healthcheck").status
        }
        fixture.store.masterKeys.load(try MasterKeys("2 " + String(repeating: "B", count: 42) + "A="))
        // This request records that the key is in use, but stores no object.
        #expect(await fixture.status("PUT", "/mails/a", "x", Self.ofCluster.merging(["if-match": "*"]) { $1 }) == 404)
        #expect(try await healthStatus() == 200)
        try await fixture.must("PUT", "/mails/a", "x", Self.ofCluster)
        #expect(try await healthStatus() == 503)
        try await fixture.must("DELETE", "/mails/a")
        #expect(try await healthStatus() == 200)
    }
}
