import ClientTestSupport
import S3
import S3Format
import Testing
import Wire

@Suite struct VersionTests {
    private struct Version {
        var id: String
        /// Nil for a delete marker.
        var content: String?
    }

    private func bucket(shardSizes: IndexShardSizes = IndexShardSizes()) async throws -> Fixture {
        let fixture = try await Fixture(shardSizes: shardSizes)
        try await fixture.must("PUT", "/mails")
        try await fixture.setVersioning("Enabled")
        return fixture
    }

    @Test(arguments: testSeeds(6)) func versionsMatchModelWhileShardsSplitAndMerge(seed: UInt64) async throws {
        var (generator, sizes) = (SeededGenerator(seed: seed), IndexShardSizes())
        (sizes.objects, sizes.bytes) = (24, 2500)
        let first = try await Fixture(shardSizes: sizes)
        let gateways = [first, first.another()]
        try await first.must("PUT", "/mails")
        var (model, state): ([String: [Version]], String) = ([:], "")
        func add(_ version: Version, _ name: String) {
            model[name] = [version] + model[name, default: []].filter { $0.id != version.id }
        }
        for step in 0..<300 {
            let (gateway, name) = (gateways[Int(generator.next() % 2)], "k\(generator.next() % 25)")
            let some = model[name]?.randomElement(using: &generator)
            if generator.oneIn(3) { first.clock.advance(seconds: 1) }
            switch generator.next() % 10 {
            case 0..<4:
                let content = "\(step)" + String(repeating: ".", count: generator.oneIn(3) ? 3000 : 0)
                let id = try await gateway.must("PUT", "/mails/\(name)", content)["x-amz-version-id"]
                #expect((id != nil) == (state == "Enabled"), "seed \(seed)")
                add(Version(id: id ?? "null", content: content), name)
            case 4:
                let id = try await gateway.must("DELETE", "/mails/\(name)")["x-amz-version-id"]
                if state.isEmpty { model[name] = [] } else { add(Version(id: try #require(id), content: nil), name) }
            case 5, 6:
                guard let some else { continue }
                try await gateway.must("DELETE", "/mails/\(name)?versionId=\(some.id)")
                model[name]?.removeAll { $0.id == some.id }
            case 7:
                guard let content = model[name]?.first?.content else { continue }
                let fields = ["x-amz-copy-source": "mails/\(name)", "x-amz-metadata-directive": "REPLACE"]
                add(
                    Version(
                        id: try await gateway.must("PUT", "/mails/\(name)", "", fields)["x-amz-version-id"] ?? "null",
                        content: content), name)
            case 8 where generator.oneIn(2):
                state = generator.oneIn(3) ? "Suspended" : "Enabled"
                try await gateway.setVersioning(state)
            default:
                first.index.begin(stopsBefore: generator.oneIn(2) ? nil : Int(generator.next() % 24))
                if generator.oneIn(4) { try? await gateway.store.sweep() } else { try? await gateway.splitShards() }
                first.index.begin()
            }
            let current = await gateway.ask("GET", "/mails/\(name)")
            #expect(
                (current.status == 404 ? nil : try await current.text) == model[name]?.first?.content,
                "seed \(seed), round \(step)")
            guard step % 20 == 19 else { continue }
            let expected = model.sorted { $0.key < $1.key }.flatMap { name, versions in
                versions.enumerated().map { "\(name) \($1.id)\($1.content == nil ? "x" : "")\($0 == 0 ? "*" : "")" }
            }
            #expect(
                try await gateway.versions(pageSize: Int(generator.next() % 9) + 1) == expected,
                "seed \(seed), round \(step)")
        }
        let usage = try #require(try await first.store.usageScanner.usage(of: "alice").first)
        #expect(Int(usage.objects + usage.versions) == model.values.joined().count, "seed \(seed)")
        #expect(
            Int(usage.bytes + usage.versionBytes) == model.values.joined().compactMap(\.content).joined().count,
            "seed \(seed)")
        #expect(first.index.objects.names.contains { $0.hasPrefix("leaf.") }, "seed \(seed)")
        try await first.store.sweep(isAll: true)
        #expect(await first.status("DELETE", "/mails") == 409)
        for (name, versions) in model {
            for version in versions {
                let read = await first.ask("GET", "/mails/\(name)?versionId=\(version.id)")
                #expect((read.status == 405 ? nil : try await read.text) == version.content, "seed \(seed)")
                try await first.must("DELETE", "/mails/\(name)?versionId=\(version.id)")
            }
        }
        try await first.must("DELETE", "/mails")
        #expect(first.data.objects.names.isEmpty, "seed \(seed)")
    }

    @Test func orphanSearchKeepsOlderVersions() async throws {
        let fixture = try await bucket()
        let contents = (0..<40).map { String(repeating: "\($0)", count: 3000) }
        var ids: [String] = []
        for content in contents {
            ids.append(try #require(try await fixture.must("PUT", "/mails/a", content)["x-amz-version-id"]))
        }
        try await fixture.must("DELETE", "/mails/a")
        let other = fixture.another()
        try await other.store.contentTracker.recover(7)
        for (id, content) in zip(ids, contents) {
            #expect(try await other.text("GET", "/mails/a?versionId=\(id)") == content)
        }
    }

    @Test func inlineVersionsPerNameAreLimited() async throws {
        let fixture = try await bucket()
        for number in 0..<103 {
            try await fixture.must("PUT", "/mails/a", "\(number)", ["x-amz-server-side-encryption": "AES256"])
        }
        #expect(fixture.data.objects.names.count == 3)
        #expect(try await fixture.text("GET", "/mails/a") == "102")
    }

    @Test func repeatedCompletionFindsOlderVersion() async throws {
        let fixture = try await bucket()
        let upload = try await fixture.beginUpload("/mails/a")
        let tag = try await fixture.must("PUT", upload + "&partNumber=1", "part")["ETag"]
        let id = try #require(await fixture.complete(upload, tag)["x-amz-version-id"])
        try await fixture.must("PUT", "/mails/a", "newer")
        #expect(await fixture.complete(upload, tag)["x-amz-version-id"] == id)
        #expect(try await fixture.versions().count == 2)
    }

    @Test func listingGoesOnAfterItsMarkerWasRemoved() async throws {
        let fixture = try await bucket()
        for name in ["a", "a", "a", "b"] { try await fixture.must("PUT", "/mails/\(name)", "x") }
        let all = try await fixture.versions()
        let newest = all[0].dropFirst(2).dropLast()
        try await fixture.must("DELETE", "/mails/a?versionId=\(newest)")
        #expect(
            try await fixture.versions("&key-marker=a&version-id-marker=\(newest)") == [all[1] + "*", all[2], all[3]])
    }

    @Test func commonPrefixIsListedOnce() async throws {
        let fixture = try await bucket()
        for name in ["a/1", "a/1", "a/2", "b/1", "c/1"] { try await fixture.must("PUT", "/mails/\(name)", "x") }
        try await fixture.must("DELETE", "/mails/b/1")
        #expect(try await fixture.versions(pageSize: 1, "&delimiter=/") == ["a/", "b/", "c/"])
        #expect(try await !fixture.text("GET", "/mails?delimiter=/").contains("b/"))
    }

    @Test func quotaCountsOlderVersions() async throws {
        let fixture = try await bucket()
        try await S3Users(index: fixture.index).limit("alice", objects: nil, bytes: 10)
        fixture.clock.advance(seconds: 11)
        for expected in [200, 200, 403] { #expect(await fixture.status("PUT", "/mails/a", "1234") == expected) }
        #expect(await fixture.status("DELETE", "/mails/a") == 204)
    }

    @Test func newFormatsAreRefusedBelowTheirFormatLevel() async throws {
        let fixture = try await Fixture(level: FormatLevel(rawValue: 8))
        try await fixture.must("PUT", "/mails")
        try await fixture.must("PUT", "/mails/a", "x")
        let before = fixture.index.objects.names
        await #expect(throws: (any Error).self) {
            try await fixture.with(scope: KeyScope(bucket: nil, rights: [.read]))
        }
        let requests: [(String, String, [String: String])] = [
            ("/mails?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>", [:]),
            ("/mails/a?tagging", "<Tagging><TagSet><Tag><Key>a</Key></Tag></TagSet></Tagging>", [:]),
            ("/mails/b", "x", ["x-amz-tagging": "a=b"]), ("/mails/b", "x", ["x-amz-server-side-encryption": "AES256"]),
            ("/locked", "", ["x-amz-bucket-object-lock-enabled": "true"]),
        ]
        for (target, body, fields) in requests {
            #expect(await fixture.status("PUT", target, body, fields) == 501, "\(target)")
        }
        #expect(fixture.index.objects.names == before)
    }
}
