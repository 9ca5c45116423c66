import ClientTestSupport
import S3
import Testing
import Wire

/// No kind of upload can exceed a quota, or fill the cluster with replaced data.
@Suite struct QuotaTests {
    private let fixture: Fixture
    /// Too large to be freed immediately when it is replaced.
    private static let unit = (1 << 20) + 1

    init() async throws {
        fixture = try await Fixture()
        try await S3Users(index: fixture.index).limit("alice", objects: 3, bytes: UInt64(4 * Self.unit))
        #expect(await fixture.ask("PUT", "/mails").status == 200)
    }

    private func put(_ target: String, units: Int, _ fields: [String: String] = [:]) async -> S3Response {
        await fixture.ask("PUT", target, [UInt8](repeating: 1, count: units * Self.unit), fields, pieces: 1 << 20)
    }

    private func usage() async throws -> BucketUsage {
        await fixture.store.collector.finish()
        return try #require(try await fixture.store.usageScanner.usage(of: "alice").first)
    }

    @Test func replacedAndRemovedDataDoesNotCountAgainstQuota() async {
        #expect(await put("/mails/a", units: 3).status == 200)
        #expect(await put("/mails/b", units: 2).status == 403)
        #expect(await put("/mails/a", units: 2).status == 200)
        for name in ["b", "c", "c"] { #expect(await put("/mails/\(name)", units: 0).status == 200) }
        #expect(await put("/mails/d", units: 0).status == 403)
        #expect(await fixture.ask("DELETE", "/mails/a").status == 204)
        #expect(await put("/mails/d", units: 4).status == 200)
    }

    @Test func everyKindOfUploadCountsAgainstQuota() async throws {
        #expect(await put("/mails/a", units: 5, ["transfer-encoding": "chunked"]).status == 403)
        #expect(await put("/mails/a", units: 2, ["transfer-encoding": "chunked"]).status == 200)
        let upload = try await fixture.beginUpload("/mails/b"), source = ["x-amz-copy-source": "/mails/a"]
        let tag = await put(upload + "&partNumber=1", units: 2)["etag"]
        #expect(await put(upload + "&partNumber=2", units: 1).status == 403)
        #expect(await put(upload + "&partNumber=2", units: 0, source).status == 403)
        #expect(await put("/mails/c", units: 0, source).status == 403)
        #expect(try await usage().uploadBytes == UInt64(2 * Self.unit))
        #expect(await fixture.complete(upload, tag).status == 200)
    }

    @Test func uploadInProgressCountsAgainstQuota() async {
        let (waits, waiting) = AsyncStream.makeStream(of: Void.self)
        let body = StalledBody(waiting)
        async let slow = fixture.ask("PUT", "/mails/a", [], ["content-length": "\(3 * Self.unit)"], source: body)
        for await _ in waits { break }
        #expect(await put("/mails/b", units: 2).status == 403)
        body.end()
        #expect(await slow.status == 400)
        #expect(await put("/mails/b", units: 2).status == 200)
    }

    @Test(arguments: [false, true]) func replacedDataIsBounded(asPart: Bool) async throws {
        let upload = try await fixture.beginUpload("/mails/a")
        var tag: String?
        for _ in 0..<16 {
            let response = await put(asPart ? upload + "&partNumber=1" : "/mails/a", units: 1)
            tag = response["etag"]
            #expect(response.status == 200 && fixture.data.objects.names.count <= 9)
        }
        if asPart { #expect(await fixture.complete(upload, tag).status == 200) }
        #expect(try await fixture.ask("GET", "/mails/a").bytes.count == Self.unit)
    }

    @Test func replacedDataIsFreedAsClusterFills() async throws {
        try await S3Users(index: fixture.index).limit("alice", objects: 0, bytes: 0)
        let gateway = fixture.another(freeSpace: UInt64(8 * Self.unit))
        for _ in 0..<24 {
            let content = [UInt8](repeating: 1, count: Self.unit)
            #expect(await gateway.ask("PUT", "/mails/a", content, pieces: 1 << 20).status == 200)
            await gateway.store.collector.finish()
        }
        #expect((1...UInt64(3 * Self.unit)).contains(try await usage().replacedBytes))
    }

    /// The part is replaced and freed after the parts are read, but before the manifest is stored.
    @Test func completionWithFreedPartFails() async throws {
        try await S3Users(index: fixture.index).limit("alice", objects: 0, bytes: 0)
        let (gateway, upload) = (fixture.another(), try await fixture.beginUpload("/mails/a"))
        let tag = await gateway.ask("PUT", upload + "&partNumber=1", [1])["etag"]
        fixture.index.interpose(before: 2) { [fixture] in
            #expect(await fixture.ask("PUT", upload + "&partNumber=1", [2]).status == 200)
            try? await fixture.store.sweep(isAll: true)
        }
        #expect(try await gateway.complete(upload, tag).text.contains("InvalidPart"))
        #expect(fixture.data.objects.names.count == 1)
    }
}
