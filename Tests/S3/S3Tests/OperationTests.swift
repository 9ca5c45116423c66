import S3
import Testing
import Wire

/// A request is either carried out exactly as specified, or refused.
@Suite struct OperationTests {
    private let fixture: Fixture

    init() async throws {
        fixture = try await Fixture()
        #expect(await fixture.ask("PUT", "/mails").status == 200)
        #expect(await fixture.ask("PUT", "/mails/a", Array("precious".utf8)).status == 200)
    }

    private func expectUnchanged() async throws {
        #expect(try await fixture.text("GET", "/mails/a") == "precious")
    }

    @Test(arguments: [
        "PUT /mails/a?annotation&annotationName=n", "DELETE /mails/a?annotation&annotationName=n",
        "GET /mails/a?annotation&annotationName=n", "PUT /mails/a?future=1", "PUT /mails/a?versionId=null",
        "DELETE /mails/a?retention", "DELETE /mails?future", "PUT /mails?future", "GET /mails?future",
        "POST /mails/a?restore", "PUT /mails/a?acl&tagging", "GET /mails/a?uploads", "GET /mails/a?torrent=true",
    ])
    func unknownQueryParametersAreRejected(line: String) async throws {
        let tokens = line.split(separator: " ").map(String.init)
        #expect(await fixture.ask(tokens[0], tokens[1], Array("note".utf8)).status == 501)
        try await expectUnchanged()
    }

    @Test(arguments: ["?x-id=GetObject", "?v=3", "?1700000000", "?x-note", "?download", "?versionId=null"])
    func harmlessQueryParametersAreAccepted(query: String) async throws {
        #expect(try await fixture.text("GET", "/mails/a" + query) == "precious")
    }

    @Test(arguments: [
        ("PUT", "x-amz-future", "1", 501), ("PUT", "x-amz-grant-read", "id=bob", 501),
        ("PUT", "content-range", "bytes 0-3/9", 501),
        ("PUT", "x-amz-checksum-sha512", "AAAA", 501), ("PUT", "x-amz-copy-source", "", 400),
        ("PUT", "x-amz-storage-class", "GLACIER", 400), ("PUT", "x-amz-decoded-content-length", "3", 400),
        ("PUT", "if-unmodified-since", "Mon, 01 Jan 2001 00:00:00 GMT", 412),
        ("PUT", "if-unmodified-since", "soon", 400),
        ("PUT", "if-modified-since", "Mon, 01 Jan 2035 00:00:00 GMT", 412), ("DELETE", "if-none-match", "*", 412),
        ("DELETE", "if-unmodified-since", "Mon, 01 Jan 2001 00:00:00 GMT", 412),
        ("GET", "x-amz-server-side-encryption-customer-algorithm", "AES256", 400),
        ("PUT", "content-disposition", "Stra\u{fffd}e", 400),
    ])
    func unsupportedHeadersAreNotIgnored(method: String, name: String, value: String, status: Int) async throws {
        #expect(await fixture.ask(method, "/mails/a", Array("note".utf8), [name: value]).status == status)
        try await expectUnchanged()
    }

    @Test(arguments: [
        ("x-amz-tagging", ""), ("x-amz-acl", ""), ("x-amz-storage-class", "STANDARD"),
        ("x-amz-server-side-encryption", ""),
        ("x-amz-object-lock-legal-hold", "OFF"), ("x-amz-server-side-encryption-bucket-key-enabled", "false"),
    ])
    func emptyAndDefaultHeadersAreAccepted(name: String, value: String) async {
        #expect(await fixture.ask("PUT", "/mails/a", [1], [name: value]).status == 200)
    }

    @Test func headersInQueryAreCaseInsensitive() async throws {
        let wrong = String(repeating: "0", count: 64)
        #expect(await fixture.ask("PUT", "/mails/a?X-Amz-Server-Side-Encryption=aws:kms", [1]).status == 501)
        #expect(await fixture.ask("PUT", "/mails/a?X-Amz-Content-Sha256=\(wrong)", [1]).status == 400)
        try await expectUnchanged()
        #expect(
            await fixture.ask("PUT", "/mails/a?X-Amz-Meta-Owner=me&x-amz-checksum-crc32=AAAAAA%3D%3D", [1]).status
                == 200)
        #expect(await fixture.ask("HEAD", "/mails/a")["x-amz-meta-owner"] == "me")
    }

    @Test func presignedUploadsHaveTheirHeadersInTheQuery() async throws {
        #expect(
            await fixture.ask("PUT", "/mails/a?Content-Type=image%2Fjpeg&Cache-Control=no-cache", [1]).status == 200)
        let stored = await fixture.ask("HEAD", "/mails/a")
        #expect(stored["content-type"] == "image/jpeg" && stored["cache-control"] == "no-cache")
    }

    @Test func uploadConditionIsCheckedAtCompletion() async throws {
        let upload = try await fixture.beginUpload("/mails/lock", ["if-none-match": "*"])
        let tag = await fixture.ask("PUT", upload + "&partNumber=1", [1])["ETag"]
        #expect(await fixture.ask("PUT", "/mails/lock", [2]).status == 200)
        #expect(await fixture.complete(upload, tag).status == 412)
        #expect(await fixture.ask("DELETE", "/mails/lock").status == 204)
        #expect(await fixture.complete(upload, tag).status == 200)
        #expect(await fixture.ask("HEAD", "/mails/lock")["if-none-match"] == nil)
    }

    @Test func copyAcceptsRedirectLocation() async throws {
        let fields = ["x-amz-copy-source": "/mails/a", "x-amz-website-redirect-location": "/x"]
        #expect(await fixture.ask("PUT", "/mails/a", [], fields).status == 200)
        #expect(await fixture.ask("HEAD", "/mails/a")["x-amz-website-redirect-location"] == "/x")
        try await expectUnchanged()
    }

    @Test(arguments: [("FULL_CONTROL", 200), ("READ", 501)])
    func ownerKeepsFullControl(permission: String, status: Int) async throws {
        let policy = try await fixture.text("GET", "/mails/a?acl").replacing("FULL_CONTROL", with: permission)
        #expect(await fixture.ask("PUT", "/mails/a?acl", Array(policy.utf8)).status == status)
    }

    @Test func metadataCannotInjectHeaders() async throws {
        #expect(await fixture.ask("PUT", "/mails/a?x-amz-meta-a%0Ab=c", [1]).status == 400)
        #expect(await fixture.ask("PUT", "/mails/a?x-amz-meta-note=a%0D%0Ab", [1]).status == 200)
        let response = await fixture.ask("GET", "/mails/a?response-content-disposition=a%0Ab")
        #expect(response["x-amz-meta-note"] == "=?UTF-8?B?YQ0KYg==?=")
        #expect(response["content-disposition"] == "=?UTF-8?B?YQpi?=")
    }

    @Test func cachedBucketIsReloadedForNewOwner() async throws {
        var bob = fixture.another()
        #expect(await fixture.ask("PUT", "/other").status == 200)
        #expect(await bob.ask("GET", "/other").status == 200)
        #expect(await fixture.ask("DELETE", "/other").status == 204)
        var first = fixture
        first.key = S3Users.newKey()
        bob.key = first.key
        _ = try await S3Users(index: fixture.index).create("bob", displayName: "", key: bob.key, at: fixture.clock.now)
        #expect(await first.ask("PUT", "/other").status == 200)
        #expect(await bob.ask("GET", "/other").status == 200)
    }

    @Test func listingsHaveWholeSecondsAndEncodedPrefixes() async throws {
        fixture.clock.now.milliseconds += 1500
        #expect(await fixture.ask("PUT", "/mails/a", [1]).status == 200)
        #expect(try await fixture.text("GET", "/mails").contains("<LastModified>2027-01-31T12:00:01.000Z<"))
        #expect(try await fixture.text("GET", "/mails?prefix=%01&encoding-type=url").contains("<Prefix>%01<"))
        #expect(await fixture.ask("GET", "/mails?continuation-token=YQ").status == 400)
    }

    @Test func uploadsAreListedByDelimiter() async throws {
        for name in ["a", "d/1", "d/2", "d/2", "e/1", "f"] { _ = try await fixture.beginUpload("/mails/\(name)") }
        var (found, marker): ([Substring], String?) = ([], "")
        while let query = marker {
            let page = try await fixture.text("GET", "/mails?uploads&delimiter=/&max-uploads=1\(query)")
            found += page.matches(of: #/<(?:Upload><Key|CommonPrefixes><Prefix)>([^<]*)</#).map(\.1)
            marker = page.firstMatch(of: #/<NextKeyMarker>(.*?)<.*<NextUploadIdMarker>(.*?)</#)
                .map { "&key-marker=\($0.1)&upload-id-marker=\($0.2)" }
        }
        #expect(found == ["a", "d/", "e/", "f"])
    }

    @Test(arguments: ["/", "/swift/healthcheck"]) func healthCheckNeedsNoAuthentication(path: String) async {
        let request = S3Request(method: "GET", target: path, fields: HeaderFields())
        #expect(await fixture.service.handle(request, Pieces([], 1)).status != 403)
        fixture.index.begin(stopsBefore: 0)
        #expect(await fixture.service.handle(request, Pieces([], 1)).status == 503)
    }
}
