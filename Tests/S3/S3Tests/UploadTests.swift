import ClientTestSupport
import S3
import Testing
import Wire

/// Multipart uploads with late or duplicate requests.
@Suite struct UploadTests {
    private let fixture: Fixture

    init() async throws {
        fixture = try await Fixture()
        #expect(await fixture.ask("PUT", "/mails").status == 200)
    }

    private func begin() async throws -> String {
        let response = try await fixture.text("POST", "/mails/a?uploads")
        return String(try #require(response.firstMatch(of: #/<UploadId>([^<]*)</#)).1)
    }

    private func put(_ content: [UInt8], in upload: String) async -> S3Response {
        await fixture.ask("PUT", "/mails/a?partNumber=1&uploadId=\(upload)", content)
    }

    private func complete(_ upload: String, _ tag: String, at gateway: Fixture? = nil) async -> S3Response {
        let part = "<Part><PartNumber>1</PartNumber><ETag>\(tag)</ETag></Part>"
        return await (gateway ?? fixture).ask(
            "POST", "/mails/a?uploadId=\(upload)",
            Array("<CompleteMultipartUpload>\(part)</CompleteMultipartUpload>".utf8))
    }

    /// The client resent a part because the first request hung. That request finishes during the completion.
    @Test func latePartChangesNothing() async throws {
        let upload = try await begin()
        let content = [UInt8](repeating: 1, count: 3000)
        let tag = try #require(await put(content, in: upload)["etag"])
        // Before the sixth request, which creates the object.
        fixture.index.interpose(before: 5) { [self] in
            #expect(await put([UInt8](repeating: 2, count: 3000), in: upload).status == 200)
        }
        #expect(await complete(upload, tag).status == 200)
        await fixture.store.collector.finish()
        #expect(try await fixture.ask("GET", "/mails/a").bytes == content)
        #expect(fixture.data.objects.names.count == 1, "the late part is gone")
        #expect(await fixture.ask("DELETE", "/mails/a").status == 204)
        #expect(await fixture.ask("DELETE", "/mails").status == 204)
        #expect(fixture.data.objects.names.isEmpty)
    }

    @Test(arguments: 1...4) func concurrentCompletionsBothSucceed(before: Int) async throws {
        let upload = try await begin()
        let tag = try #require(await put([1, 2, 3], in: upload)["etag"])
        // Use a second gateway, because one gateway serializes its changes to a shard.
        let other = fixture.another()
        fixture.index.interpose(before: before) { [self] in
            #expect(await complete(upload, tag, at: other).status == 200)
            await other.store.collector.finish()
        }
        #expect(await complete(upload, tag).status == 200)
        #expect(try await fixture.ask("GET", "/mails/a").bytes == [1, 2, 3])
    }

    @Test func failedBucketRemovalKeepsUploads() async throws {
        let upload = try await begin()
        #expect(await fixture.ask("PUT", "/mails/b", [1]).status == 200)
        #expect(await fixture.ask("DELETE", "/mails").status == 409)
        #expect(await put([1], in: upload).status == 200)
        #expect(try await fixture.text("GET", "/mails?uploads").contains(upload))
        #expect(await fixture.ask("DELETE", "/mails/b").status == 204)
        #expect(await fixture.ask("DELETE", "/mails").status == 204)
    }
}
