import ClientTestSupport
import S3
import Testing
import Wire

/// The service's responses, over pools in memory.
@Suite struct ServiceTests {
    let fixture: Fixture

    init() async throws {
        fixture = try await Fixture()
        #expect(await fixture.ask("PUT", "/mails").status == 200)
    }

    private func keys(_ document: String) -> [String] {
        document.matches(of: #/<Key>([^<]*)</Key>|<CommonPrefixes><Prefix>([^<]*)</#).map { String($0.1 ?? $0.2 ?? "") }
    }

    @Test(arguments: [0, 1, 2048, 2049, 1 << 20, (1 << 20) + 1, (9 << 20) + 5])
    func putObjectReadsBack(size: Int) async throws {
        let content = (0..<size).map { UInt8(truncatingIfNeeded: $0 &* 7 &+ $0 >> 11) }
        let put = await fixture.ask(
            "PUT", "/mails/a", content, ["x-amz-meta-note": "ü", "content-type": "text/plain"], pieces: 300_000)
        #expect(put.status == 200)
        let got = await fixture.ask("GET", "/mails/a")
        #expect(try await got.bytes == content)
        #expect(got["etag"] == put["etag"] && got["x-amz-meta-note"] == "ü" && got["content-type"] == "text/plain")
        let head = await fixture.ask("HEAD", "/mails/a")
        guard case .head(let count) = head.content else { return #expect(Bool(false)) }
        #expect(count == size && head["last-modified"] == "Sun, 31 Jan 2027 12:00:00 GMT")
        guard size > 10 else { return }
        let part = await fixture.ask("GET", "/mails/a", [], ["range": "bytes=\(size / 2)-\(size - 2)"])
        #expect(part.status == 206 && part["content-range"] == "bytes \(size / 2)-\(size - 2)/\(size)")
        #expect(try await part.bytes == Array(content[(size / 2)...(size - 2)]))
        let end = await fixture.ask("GET", "/mails/a", [], ["range": "bytes=-3"])
        #expect(try await end.bytes == content.suffix(3))
        #expect(await fixture.ask("GET", "/mails/a", [], ["range": "bytes=\(size)-"]).status == 416)
    }

    @Test func replacedAndRemovedObjectsLeaveNoData() async throws {
        for size in [3000, 4000, 10, 5000] {
            #expect(await fixture.ask("PUT", "/mails/a", [UInt8](repeating: 1, count: size)).status == 200)
        }
        #expect(await fixture.ask("DELETE", "/mails").status == 409)
        #expect(await fixture.ask("DELETE", "/mails/a").status == 204)
        #expect(await fixture.ask("GET", "/mails/a").status == 404)
        #expect(await fixture.ask("DELETE", "/mails/a").status == 204)
        #expect(!fixture.data.objects.names.isEmpty, "changes in memory are answered as if they had been sent again")
        fixture.clock.advance(seconds: 1)
        try await fixture.store.sweep()
        #expect(fixture.data.objects.names.isEmpty)
        #expect(fixture.index.objects.object("bucket.mails")?.omap.keys.map { String($0) } == ["s"])
        #expect(await fixture.ask("DELETE", "/mails").status == 204)
        #expect(await fixture.ask("GET", "/mails").status == 404)
        #expect(fixture.index.objects.object("bucket.mails") == nil)
    }

    @Test func incompleteBodyCreatesNoObject() async throws {
        let content = [UInt8](repeating: 1, count: 100_000)
        #expect(
            await fixture.ask("PUT", "/mails/a", content, ["content-md5": "XUFAKrxLKna5cZ2REBfFkg=="]).status == 400)
        #expect(await fixture.ask("PUT", "/mails/a", content, ["content-length": "100001"]).status == 400)
        #expect(await fixture.ask("GET", "/mails/a").status == 404)
    }

    @Test func listingsAreSortedAndPaginated() async throws {
        for name in ["b/2", "a", "b/1", "b", "c/x/1", "c/y", "%C3%BC", "z%20%2B"] {
            #expect(await fixture.ask("PUT", "/mails/\(name)", [1]).status == 200)
        }
        #expect(try await keys(fixture.text("GET", "/mails")) == ["a", "b", "b/1", "b/2", "c/x/1", "c/y", "z +", "ü"])
        #expect(
            try await keys(fixture.text("GET", "/mails?delimiter=/&encoding-type=url&list-type=2"))
                == ["a", "b", "z%20%2B", "%C3%BC", "b/", "c/"])
        #expect(try await keys(fixture.text("GET", "/mails?delimiter=/&prefix=c/")) == ["c/y", "c/x/"])
        var (found, token): ([String], String?) = ([], "")
        while let known = token {
            let page = try await fixture.text(
                "GET",
                "/mails?list-type=2&delimiter=/&max-keys=2" + (known.isEmpty ? "" : "&continuation-token=\(known)")
            )
            found += keys(page)
            #expect(keys(page).count <= 2)
            let next = page.firstMatch(of: #/<NextContinuationToken>([^<]*)</#)
            token = next.map { String($0.1).replacing("=", with: "%3D") }
        }
        #expect(found.sorted() == ["a", "b", "b/", "c/", "z +", "ü"])
        let first = try await fixture.text("GET", "/mails?delimiter=/&max-keys=3")
        #expect(first.contains("<NextMarker>b/</NextMarker>") && first.contains("<IsTruncated>true</IsTruncated>"))
        #expect(try await keys(fixture.text("GET", "/mails?delimiter=/&marker=b/")) == ["z +", "ü", "c/"])
    }

    @Test func xmlCharactersAreEscaped() async throws {
        #expect(await fixture.ask("PUT", "/mails/%22%3Ca%3E%26%01%C3%BC", [1]).status == 200)
        let list = try await fixture.text("GET", "/mails")
        #expect(list.contains("<Key>&quot;&lt;a&gt;&amp;&#1;ü</Key>"))
        #expect(list.contains("<ETag>&quot;55a54008ad1ba589aa210d2629c1df41&quot;</ETag>"))
    }

    @Test func multiDeleteRemovesObjects() async throws {
        for name in ["a", "b", "c"] { #expect(await fixture.ask("PUT", "/mails/\(name)", [1]).status == 200) }
        let response = try await fixture.text(
            "POST", "/mails?delete",
            "<Delete><Object><Key>a</Key></Object><Object><Key>x&amp;y</Key></Object><Object><Key>c</Key></Object></Delete>"
        )
        #expect(keys(response) == ["a", "x&amp;y", "c"])
        #expect(try await keys(fixture.text("GET", "/mails")) == ["b"])
        #expect(await fixture.ask("POST", "/mails?delete", Array("<Delete></Delete>".utf8)).status == 400)
    }

    @Test func copyKeepsOrReplacesMetadata() async throws {
        let content = [UInt8](repeating: 3, count: 3000)
        #expect(await fixture.ask("PUT", "/mails/a", content, ["x-amz-meta-x": "1"]).status == 200)
        let source = ["x-amz-copy-source": "/mails/a"]
        #expect(await fixture.ask("PUT", "/mails/b", [], source).status == 200)
        #expect(await fixture.ask("HEAD", "/mails/b")["x-amz-meta-x"] == "1")
        #expect(await fixture.ask("PUT", "/mails/a", [], source).status == 400)
        let replacing = source.merging(["x-amz-metadata-directive": "REPLACE", "x-amz-meta-x": "2"]) { $1 }
        let before = fixture.data.objects.names
        #expect(await fixture.ask("PUT", "/mails/a", [], replacing).status == 200)
        #expect(fixture.data.objects.names == before, "the content is not copied onto itself")
        let got = await fixture.ask("GET", "/mails/a")
        #expect(try await got.bytes == content && got["x-amz-meta-x"] == "2")
        #expect(await fixture.ask("PUT", "/mails/c", [], ["x-amz-copy-source": "mails/none"]).status == 404)
    }

    @Test func conditionsApplyToPutAndGet() async throws {
        let new = ["if-none-match": "*"]
        let put = await fixture.ask("PUT", "/mails/a", [1], new)
        #expect(put.status == 200)
        #expect(await fixture.ask("PUT", "/mails/a", [2], new).status == 412)
        #expect(await fixture.ask("PUT", "/mails/a", [2], ["if-match": "\"00\""]).status == 412)
        #expect(await fixture.ask("PUT", "/mails/b", [2], ["if-match": "*"]).status == 404)
        let tag = try #require(put["etag"])
        #expect(await fixture.ask("GET", "/mails/a", [], ["if-none-match": tag]).status == 304)
        #expect(await fixture.ask("GET", "/mails/a", [], ["if-match": "\"00\""]).status == 412)
        #expect(await fixture.ask("PUT", "/mails/a", [2], ["if-match": tag]).status == 200)
        #expect(try await fixture.ask("GET", "/mails/a").bytes == [2])
    }

    @Test func conditionsApplyToCopiesDeletesAndRanges() async throws {
        let tag = try #require(await fixture.ask("PUT", "/mails/a", Array("hello".utf8))["etag"])
        #expect(await fixture.ask("PUT", "/mails/b", [1]).status == 200)
        let copy = ["x-amz-copy-source": "/mails/a", "if-none-match": "*"]
        #expect(await fixture.ask("PUT", "/mails/b", [], copy).status == 412)
        #expect(await fixture.ask("PUT", "/mails/c", [], copy).status == 200)
        let range = ["range": "bytes=1-2"]
        #expect(try await fixture.ask("GET", "/mails/a", [], range.merging(["if-range": tag]) { $1 }).text == "el")
        let other = await fixture.ask("GET", "/mails/a", [], range.merging(["if-range": "\"00\""]) { $1 })
        #expect(other.status == 200)
        #expect(try await other.text == "hello")
        #expect(await fixture.ask("DELETE", "/mails/a", [], ["if-match": "\"00\""]).status == 412)
        #expect(await fixture.ask("DELETE", "/mails/a", [], ["x-amz-if-match-size": "4"]).status == 412)
        let several =
            "<Delete><Object><Key>a</Key><Size>4</Size></Object><Object><Key>b</Key><Size>1</Size></Object></Delete>"
        #expect(try await fixture.text("POST", "/mails?delete", several).contains("PreconditionFailed"))
        #expect(try await keys(fixture.text("GET", "/mails")) == ["a", "c"])
        #expect(
            await fixture.ask("DELETE", "/mails/a", [], ["x-amz-if-match-size": "5", "if-match": tag]).status == 204)
    }

    static let long = String(repeating: "x", count: 5000)

    /// An OSD would close the connection on such a name.
    @Test(arguments: [
        "/mails?prefix=\(long)", "/mails?marker=\(long)", "/mails?list-type=2&start-after=\(long)",
        "/mails?list-type=2&continuation-token=\(long)", "/mails?versions&key-marker=\(long)",
        "/mails?uploads&key-marker=\(long)", "/mails?uploads&prefix=\(long)", "/?max-buckets=-1", "/?max-buckets=x",
    ])
    func badListQueryIsRejected(target: String) async { #expect(await fixture.ask("GET", target).status == 400) }

    @Test func oversizedHeadersAreRejected() async {
        let source = ["x-amz-copy-source": "/mails/\(Self.long)"]
        #expect(await fixture.ask("PUT", "/mails/a", [], source).status == 400)
        let long = String(repeating: "x", count: 15_000)
        let kept = ["cache-control": long, "content-type": long, "content-language": long]
        #expect(await fixture.ask("PUT", "/mails/a", [1], kept).status == 400)
    }

    @Test func unimplementedOperationsHaveNoEffect() async {
        #expect(await fixture.ask("PUT", "/mails/a", [1]).status == 200)
        #expect(
            await fixture.ask("PUT", "/mails/b?renameObject", [], ["x-amz-rename-source": "/mails/a"]).status == 501)
        #expect(await fixture.ask("PUT", "/mails/b", [1], ["x-amz-write-offset-bytes": "1"]).status == 501)
        #expect(await fixture.ask("GET", "/mails/b").status == 404)
        #expect(await fixture.ask("GET", "/mails?session").status == 501)
        #expect(await fixture.ask("PUT", "/mails?acl", [], ["x-amz-acl": "log-delivery-write"]).status == 501)
        #expect(await fixture.ask("PUT", "/mails?acl", [], ["x-amz-acl": "public-ready"]).status == 400)
    }

    @Test func fullClusterCanBeEmptied() async throws {
        for name in ["a", "b"] {
            #expect(await fixture.ask("PUT", "/mails/\(name)", [UInt8](repeating: 1, count: 3000)).status == 200)
        }
        (fixture.index.objects.isFull, fixture.data.objects.isFull) = (true, true)
        #expect(await fixture.ask("PUT", "/mails/c", [1]).status == 507)
        _ = try await fixture.another().store.contentTracker.beginInstance()
        #expect(await fixture.ask("DELETE", "/mails/a").status == 204)
        let several = "<Delete><Object><Key>b</Key></Object></Delete>"
        #expect(try await keys(fixture.text("POST", "/mails?delete", several)) == ["b"])
        #expect(await fixture.ask("DELETE", "/mails").status == 204)
        #expect(fixture.data.objects.names.isEmpty)
    }

    /// The sender may have given up, and the object may have been changed since.
    @Test func lateChangeIsRejected() async {
        func arrive(after seconds: Int64) { fixture.clock.skew.withLock { $0 = seconds } }
        arrive(after: 31)
        #expect(await fixture.ask("PUT", "/mails/a", [1]).status == 503)
        #expect(await fixture.ask("GET", "/mails/a").status == 404)
        arrive(after: -11)
        #expect(await fixture.ask("PUT", "/mails/a", [1]).status == 503)
        arrive(after: 29)
        #expect(await fixture.ask("PUT", "/mails/a", [1]).status == 200)
    }

    @Test func copyOfLostContentFails() async {
        #expect(await fixture.ask("PUT", "/mails/a", [UInt8](repeating: 1, count: 3000)).status == 200)
        fixture.data.objects = MemoryObjects()
        #expect(await fixture.ask("PUT", "/mails/b", [], ["x-amz-copy-source": "/mails/a"]).status == 500)
    }

    @Test func slowClientsDoNotBlockOthers() async {
        let (waits, waiting) = AsyncStream.makeStream(of: Void.self)
        let bodies = (0..<110).map { _ in StalledBody(waiting) }
        await withTaskGroup(of: Void.self) { group in
            for (number, body) in bodies.enumerated() {
                group.addTask { [fixture] in
                    let size = ["content-length": "10000000"]
                    #expect(await fixture.ask("PUT", "/mails/\(number)", [], size, source: body).status == 400)
                }
            }
            var left = bodies.count
            for await _ in waits {
                left -= 1
                if left == 0 { break }
            }
            let content = [UInt8](repeating: 1, count: 3 << 20)
            #expect(await fixture.ask("PUT", "/mails/a", content, pieces: 1 << 20).status == 200)
            for body in bodies { body.end() }
        }
    }

    @Test func otherUsersAreDenied() async throws {
        var other = fixture
        other.key = S3Users.newKey()
        #expect(try await other.text("GET", "/mails").contains("InvalidAccessKeyId"))
        _ = try await S3Users(index: fixture.index).create(
            "bob", displayName: "", key: other.key, at: fixture.clock.now)
        #expect(await other.ask("GET", "/mails").status == 403)
        #expect(await other.ask("PUT", "/mails/a", [1]).status == 403)
        #expect(try await other.text("PUT", "/mails").contains("BucketAlreadyExists"))
        #expect(await fixture.ask("PUT", "/mails").status == 200, "it is there already, and stays")
        #expect(try await !other.text("GET", "/").contains("mails"))
        #expect(try await fixture.text("GET", "/").contains("<Name>mails</Name>"))
    }

    @Test(arguments: ["ab", "Mails", "a..b", "-ab", "1.2.3.4", "a_b", String(repeating: "a", count: 64)])
    func invalidBucketNamesAreRejected(name: String) async throws {
        #expect(try await fixture.text("PUT", "/\(name)").contains("InvalidBucketName"))
    }
}
