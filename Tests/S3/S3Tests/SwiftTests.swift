import S3
import S3Format
import SecureTransport
import Testing
import Wire

@Suite struct SwiftTests {
    private let fixture: Fixture
    private var token = ""
    private static let account = "/swift/v1/AUTH_alice"

    init() async throws {
        fixture = try await Fixture()
        token = try await logIn(fixture)
        #expect(await ask("PUT", "/mails").status == 201)
    }

    private func logIn(_ user: Fixture) async throws -> String {
        try #require(
            await user.unsigned(
                "GET", "/auth/v1.0", "", ["x-auth-user": "alice:swift", "x-auth-key": user.key.secret])["X-Auth-Token"])
    }

    private func ask(
        _ method: String, _ path: String, _ body: String = "", _ fields: [String: String] = [:], token: String? = nil
    ) async -> S3Response {
        await fixture.unsigned(
            method, Self.account + path, body, fields.merging(["x-auth-token": token ?? self.token]) { $1 })
    }

    private func addLargeObjects() async {
        #expect(await ask("PUT", "/mails_segments").status == 201)
        for (name, content) in [("a/1", "one "), ("a/2", "two")] {
            #expect(await ask("PUT", "/mails_segments/\(name)", content).status == 201)
        }
        let manifest =
            #"[{"path": "/mails_segments/a/1", "size_bytes": 4, "etag": null}, {"path": "mails_segments/a/2"}]"#
        #expect(await ask("PUT", "/mails/static?multipart-manifest=put", manifest).status == 201)
        #expect(await ask("PUT", "/mails/dynamic", "", ["x-object-manifest": "mails_segments/a/"]).status == 201)
    }

    @Test func tokenIsRejectedAfterExpiryOrKeyRemoval() async throws {
        #expect(
            await fixture.unsigned("GET", "/auth/v1.0", "", ["x-auth-user": "alice:swift", "x-auth-key": "wrong"])
                .status == 401)
        let second = try await fixture.with()
        let other = try await logIn(second)
        #expect(await ask("HEAD", "", token: other).status == 204)
        try await S3Users(index: fixture.index).removeKey(second.key.access, from: "alice")
        fixture.clock.advance(seconds: 11)
        #expect([await ask("HEAD", "", token: other).status, await ask("HEAD", "").status] == [401, 204])
        fixture.clock.advance(seconds: 86_400)
        #expect(await ask("HEAD", "").status == 401)
    }

    @Test(arguments: ["if-match", "if-none-match", "if-modified-since", "if-unmodified-since"])
    func emptyConditionChangesNothing(name: String) async throws {
        for key in ["a", "b"] { #expect(await ask("PUT", "/mails/\(key)", key).status == 201) }
        let (empty, expected) = ([name: ""], name == "if-match" ? 412 : 400)
        #expect(await ask("PUT", "/mails/a", "new", empty).status == expected)
        #expect(await ask("COPY", "/mails/b", "", [name: "", "destination": "mails/a"]).status == expected)
        for method in ["POST", "DELETE"] { #expect(await ask(method, "/mails/a", "", empty).status == expected) }
        #expect(await fixture.status("PUT", "/mails/a", "new", empty) == expected)
        let copy = ["x-amz-copy-source": "mails/b", "x-amz-copy-source-\(name)": ""]
        #expect(await fixture.status("PUT", "/mails/a", "", copy) == expected)
        #expect(await ask("DELETE", "/mails/a", "", ["x-if-delete-at": ""]).status == 501)
        #expect(try await ask("GET", "/mails/a").text == "a")
    }

    @Test func conditionOnSeveralObjectsIsRefused() async throws {
        await addLargeObjects()
        #expect(await ask("PUT", "/empty").status == 201)
        for path in ["/empty", "/mails/static?multipart-manifest=delete", "?bulk-delete"] {
            #expect(await ask("DELETE", path, "", ["if-match": "other"]).status == 501)
        }
    }

    @Test func copyChecksItsETag() async throws {
        await addLargeObjects()
        #expect(await ask("PUT", "/mails/plain", "one two").status == 201)
        let (right, wrong) = (Digest.of(Bytes("one two"), .md5).hexadecimal, String(repeating: "0", count: 32))
        for name in ["static", "dynamic", "plain"] {
            for (tag, status) in [(wrong, 422), ("none", 422), (right, 201)] {
                #expect(
                    await ask("COPY", "/mails/\(name)", "", ["destination": "mails/plain", "etag": tag]).status
                        == status)
                #expect(
                    await ask("PUT", "/mails/copy", "", ["x-copy-from": "mails/\(name)", "etag": tag]).status == status)
            }
        }
        for (tag, status) in [(wrong, 422), (try #require(await ask("HEAD", "/mails/static")["Etag"]), 201)] {
            let fields = ["destination": "mails/raw", "etag": tag]
            #expect(await ask("COPY", "/mails/static?multipart-manifest=get", "", fields).status == status)
        }
    }

    @Test func eachAPIReadsWhatTheOtherWrites() async throws {
        #expect(await ask("PUT", "/mails/a", "text", ["etag": String(repeating: "0", count: 32)]).status == 422)
        #expect(
            await ask("PUT", "/mails/a", "text", ["x-object-meta-from": "me", "content-type": "text/plain"]).status
                == 201)
        #expect(try await fixture.must("GET", "/mails/a")["x-amz-meta-from"] == "me")
        #expect(await ask("POST", "/mails/a", "", ["x-object-meta-to": "you"]).status == 202)
        let read = await ask("GET", "/mails/a")
        #expect(
            read["x-object-meta-from"] == nil && read["x-object-meta-to"] == "you"
                && read["content-type"] == "text/plain")
        let upload = try await fixture.beginUpload("/mails/d/b")
        #expect(
            await fixture.complete(upload, try await fixture.must("PUT", upload + "&partNumber=1", "part")["ETag"])
                .status == 200)
        #expect(await ask("HEAD", "/mails/d/b")["X-Static-Large-Object"] == "True")
        #expect(try await ask("GET", "/mails?delimiter=/").text == "a\nd/\n")
        #expect(try await ask("GET", "/mails?format=json&end_marker=b").text.contains(#""content_type":"text/plain""#))
        #expect([await ask("DELETE", "/mails/a").status, await ask("DELETE", "/mails/a").status] == [204, 404])
    }

    @Test(arguments: ["static", "dynamic"]) func largeObjectRequiresReadAccessToItsSegments(name: String) async throws {
        await addLargeObjects()
        #expect(await ask("POST", "/mails/\(name)", "", ["x-object-meta-a": "b"]).status == 202)
        #expect(try await ask("GET", "/mails/\(name)").text == "one two")
        #expect(try await fixture.text("GET", "/mails/\(name)", "", ["range": "bytes=2-4"]) == "e t")
        let restricted = try await fixture.with(scope: KeyScope(bucket: "mails", rights: Set(KeyScope.Right.allCases)))
        #expect(await restricted.status("GET", "/mails/\(name)") == 403)
        #expect(
            await ask("COPY", "/mails/\(name)", "", ["destination": "mails/b"], token: try await logIn(restricted))
                .status == 403)
        #expect(await ask("COPY", "/mails/\(name)", "", ["destination": "mails/b"]).status == 201)
        #expect(await ask("PUT", "/mails_segments/a/1", "ONE ").status == 201)
        #expect(await ask("GET", "/mails/\(name)").status == (name == "static" ? 409 : 200))
        #expect(try await fixture.text("GET", "/mails/b") == "one two")
    }

    @Test func manifestIsRemovedWithItsSegments() async throws {
        await addLargeObjects()
        #expect(
            await ask("PUT", "/mails/b?multipart-manifest=put", #"[{"path": "mails/static", "size_bytes": 1}]"#).status
                == 400)
        #expect(
            await ask(
                "PUT", "/mails/b?multipart-manifest=put", #"[{"path": "mails/static"}, {"path": "mails/static"}]"#
            ).status == 201)
        #expect(try await ask("GET", "/mails/b").text == "one twoone two")
        #expect(await ask("DELETE", "/mails/b?multipart-manifest=delete&async=yes").status == 501)
        #expect(try await ask("DELETE", "/mails/b?multipart-manifest=delete").text.contains("Number Deleted: 4"))
        let response = try await ask(
            "POST", "?bulk-delete", "mails_segments\nmails/dynamic\nmails/gone\n", ["accept": "application/json"]
        ).text
        #expect(response.contains(#""Number Deleted":2,"Number Not Found":1"#))
    }

    @Test(arguments: 0..<16) func everyRequestObeysTheScope(mask: Int) async throws {
        let rights = Set(KeyScope.Right.allCases.enumerated().filter { mask >> $0.offset & 1 == 1 }.map(\.element))
        let token = try await logIn(
            try await fixture.with(scope: KeyScope(bucket: "mails", prefix: "in/", rights: rights)))
        for key in ["in/a", "out"] {
            let path = "/mails/\(key)"
            let requests: [(String, String, String, [String: String], Set<KeyScope.Right>?)] = [
                ("GET", path, "", [:], [.read]), ("HEAD", path, "", [:], [.read]), ("PUT", path, "x", [:], [.write]),
                ("POST", path, "", [:], [.write]),
                ("PUT", path, "x", ["x-delete-after": "99"], [.write, .delete]),
                ("POST", path, "", ["x-delete-after": "99"], [.write, .delete]),
                ("COPY", path, "", ["destination": "mails/in/b"], [.read, .write]),
                ("GET", "/mails?prefix=\(key)", "", [:], [.list]),
                ("PUT", "/mails/in/b?multipart-manifest=put", #"[{"path": "\#(path)"}]"#, [:], [.read, .write]),
                ("DELETE", path, "", [:], [.delete]), ("POST", "?bulk-delete", path, [:], [.delete]),
                ("DELETE", "/mails", "", [:], nil), ("PUT", "/other", "", [:], nil),
                ("POST", "/mails", "", ["x-container-meta-temp-url-key": "k"], nil),
                ("POST", "", "", ["x-account-meta-temp-url-key": "k"], nil),
            ]
            for (method, target, body, fields, needs) in requests {
                try await fixture.must("PUT", path, "x")
                let response = await ask(method, target, body, fields, token: token)
                let isDenied = try await response.text.contains("403") || response.status == 403
                #expect(
                    isDenied != (key == "in/a" && needs?.isSubset(of: rights) == true),
                    "\(method) \(target) with \(rights)")
            }
        }
        #expect(await ask("POST", "/mails", "", ["x-container-meta-temp-url-key": "k"]).status == 204)
        #expect(await ask("HEAD", "/mails", token: token)["x-container-meta-temp-url-key"] == nil)
    }

    @Test func temporaryURLAllowsOneMethodUntilItExpires() async throws {
        await addLargeObjects()
        #expect(await ask("POST", "/mails", "", ["x-container-meta-temp-url-key": "near"]).status == 204)
        #expect(await ask("POST", "", "", ["x-account-meta-temp-url-key-2": "far"]).status == 204)
        let (path, end) = (Self.account + "/mails/static", fixture.clock.now.seconds + 60)
        func url(_ key: String) -> String {
            "\(path)?temp_url_expires=\(end)&temp_url_sig="
                + Digest.hmac(Bytes("GET\n\(end)\n\(path)"), key: Bytes(key)).hexadecimal
        }
        #expect(try await fixture.unsigned("GET", url("far")).text == "one two")
        for (method, key, status) in [
            ("HEAD", "near", 200), ("GET", "near", 403), ("GET", "wrong", 401), ("DELETE", "far", 401),
        ] {
            #expect(await fixture.unsigned(method, url(key)).status == status)
        }
        fixture.clock.advance(seconds: 61)
        #expect(await fixture.unsigned("GET", url("far")).status == 401)
    }

    @Test func manifestWriterNeedsAccessToAllSegments() async throws {
        await addLargeObjects()
        let token = try await logIn(
            try await fixture.with(scope: KeyScope(bucket: "mails", rights: [.read, .list, .write])))
        for (prefix, status) in [("mails_segments/a", 403), ("mails/parts/", 201)] {
            #expect(await ask("PUT", "/mails/b", "", ["x-object-manifest": prefix], token: token).status == status)
        }
        for name in ["static", "dynamic"] {
            #expect(
                await ask("COPY", "/mails/\(name)?multipart-manifest=get", "", ["destination": "mails/b"], token: token)
                    .status == 403)
        }
    }

    @Test func nestedManifestsCannotGrowWithoutBound() async throws {
        #expect(await ask("PUT", "/mails/0", "x").status == 201)
        for (level, status) in [201, 201, 201, 201, 413].enumerated() {
            let list = [String](repeating: #"{"path": "mails/\#(level)"}"#, count: 1000).joined(separator: ",")
            #expect(await ask("PUT", "/mails/\(level + 1)?multipart-manifest=put", "[\(list)]").status == status)
        }
        #expect(await ask("COPY", "/mails/4", "", ["destination": "mails/copy"]).status == 413)
    }

    @Test func manifestCannotBeLocked() async throws {
        await addLargeObjects()
        try await fixture.setVersioning("Enabled")
        try await fixture.must(
            "PUT", "/mails?object-lock",
            "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>")
        #expect(
            await fixture.status("PUT", "/mails/static?legal-hold", "<LegalHold><Status>ON</Status></LegalHold>") == 400
        )
        #expect(await ask("PUT", "/mails/b", "", ["x-object-manifest": "mails_segments/a"]).status == 400)
        #expect(await ask("PUT", "/mails/b?multipart-manifest=put", #"[{"path": "mails_segments/a/1"}]"#).status == 400)
    }

    @Test func sizeFilterSkipsDynamicLargeObject() async throws {
        await addLargeObjects()
        let rule =
            "<Status>Enabled</Status><Filter><ObjectSizeLessThan>5</ObjectSizeLessThan></Filter><Expiration><Days>1</Days></Expiration>"
        try await fixture.must(
            "PUT", "/mails?lifecycle", "<LifecycleConfiguration><Rule>\(rule)</Rule></LifecycleConfiguration>")
        try await fixture.must("PUT", "/mails/empty")
        fixture.clock.advance(seconds: 3 * 86_400)
        try await fixture.store.sweep()
        #expect(try await fixture.versions() == ["dynamic null*", "static null*"])
    }

    @Test func newMetadataDoesNotBringOldContentBack() async throws {
        try await fixture.setVersioning("Enabled")
        let other = fixture.another()
        for request in 0..<2 {
            try await fixture.must("PUT", "/mails/a", "old")
            fixture.index.interpose(before: request) { _ = await other.status("PUT", "/mails/a", "new") }
            #expect(await ask("POST", "/mails/a", "", ["x-object-meta-a": "b"]).status == 202)
            #expect(try await fixture.text("GET", "/mails/a") == "new")
        }
    }

    @Test func expiredObjectIsHiddenAndThenRemoved() async throws {
        #expect(
            await ask("PUT", "/mails/a", String(repeating: "x", count: 3000), ["x-delete-after": "60"]).status == 201)
        try await fixture.store.sweep()
        #expect(await ask("GET", "/mails/a").status == 200)
        fixture.clock.advance(seconds: 60)
        #expect(
            [
                await ask("GET", "/mails/a").status, await ask("GET", "/mails").status,
                await fixture.status("GET", "/mails/a"),
            ] == [404, 204, 404])
        #expect(await ask("DELETE", "/mails").status == 204)
        #expect(fixture.data.objects.names.isEmpty)
    }
}
