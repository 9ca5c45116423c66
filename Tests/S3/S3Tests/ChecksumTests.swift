import S3
import Testing

/// Every stored or stated checksum must match the data.
@Suite struct ChecksumTests {
    private let fixture: Fixture
    private let digits = Array("123456789".utf8)
    private let crc32 = "y/Q5Jg=="
    private let crc32c = "4waSgw=="
    private let sha256 = "FeKw08M4keuw8e9gnsQZQgwg4yDOlMZfvIwzEkSOsiU="

    init() async throws {
        fixture = try await Fixture()
        #expect(await fixture.ask("PUT", "/mails").status == 200)
    }

    private func upload(_ algorithm: String?, _ fields: [String: String] = [:]) async throws -> (String, tag: String?) {
        let wanted = algorithm.map { ["x-amz-checksum-algorithm": $0, "x-amz-checksum-type": "FULL_OBJECT"] }
        let upload = try await fixture.beginUpload("/mails/a", wanted ?? [:])
        return (upload, await fixture.ask("PUT", upload + "&partNumber=1", digits, fields)["etag"])
    }

    private func stored(_ name: String) async -> String? {
        await fixture.ask("HEAD", "/mails/a", [], ["x-amz-checksum-mode": "ENABLED"])["x-amz-checksum-\(name)"]
    }

    @Test func partUsesAlgorithmOfUpload() async throws {
        let (upload, tag) = try await upload("CRC32C", ["x-amz-checksum-crc32": crc32])
        let wrong = "<ChecksumCRC32C>\(crc32)</ChecksumCRC32C>"
        #expect(try await fixture.complete(upload, tag, more: wrong).text.contains("InvalidPart"))
        #expect(await fixture.complete(upload, tag, more: "<ChecksumCRC32>\(crc32)</ChecksumCRC32>").status == 200)
        #expect(await stored("crc32c") == crc32c)
    }

    @Test(arguments: [nil, "CRC32"]) func completionChecksumAndSizeAreVerified(algorithm: String?) async throws {
        let (upload, tag) = try await upload(algorithm)
        #expect(try await fixture.complete(upload, tag, ["x-amz-checksum-crc32": crc32c]).text.contains("BadDigest"))
        #expect(await fixture.complete(upload, tag, ["x-amz-mp-object-size": "8"]).status == 400)
        #expect(await fixture.complete(upload, tag, more: "<ChecksumSHA512>AA</ChecksumSHA512>").status == 501)
        #expect(await fixture.ask("HEAD", "/mails/a").status == 404)
        let right = ["x-amz-checksum-crc32": crc32, "x-amz-mp-object-size": "9"]
        for _ in 0..<2 { #expect(await fixture.complete(upload, tag, right).status == 200) }
        #expect(await stored("crc32") == crc32)
        #expect(await fixture.complete(upload, String(repeating: "0", count: 32)).status == 400)
    }

    @Test func copyGetsRequestedChecksum() async throws {
        #expect(await fixture.ask("PUT", "/mails/b", digits, ["x-amz-checksum-crc32": crc32]).status == 200)
        let source = ["x-amz-copy-source": "/mails/b"], wanted = ["x-amz-checksum-algorithm": "SHA256"]
        #expect(try await fixture.text("PUT", "/mails/a", "", source).contains("<ChecksumCRC32>\(crc32)<"))
        #expect(await fixture.ask("PUT", "/mails/a", [], source.merging(wanted) { $1 }).status == 200)
        #expect(await stored("sha256") == sha256)
        let upload = try await fixture.beginUpload("/mails/c", wanted)
        #expect(
            try await fixture.text("PUT", upload + "&partNumber=1", "", source).contains("<ChecksumSHA256>\(sha256)<"))
    }

    @Test func emptyPartCanBeRead() async throws {
        let upload = try await fixture.beginUpload("/mails/a")
        let tag = await fixture.ask("PUT", upload + "&partNumber=1")["etag"]
        #expect(await fixture.complete(upload, tag).status == 200)
        let part = await fixture.ask("GET", "/mails/a?partNumber=1")
        #expect(try await part.bytes.isEmpty && part.status == 200 && part["x-amz-mp-parts-count"] == "1")
    }
}
