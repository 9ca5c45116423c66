import Authentication
import S3
import S3Format
import SecureTransport
import Testing
import Wire

/// Restricted keys, policies, public buckets, CORS and forms.
@Suite struct SharingTests {
    private let fixture: Fixture

    init() async throws {
        fixture = try await Fixture()
        try await fixture.must("PUT", "/mails", "", ["x-amz-bucket-object-lock-enabled": "true"])
        for name in ["in/a", "out"] { try await fixture.must("PUT", "/mails/\(name)", "x") }
    }

    private func setPolicy(_ statements: String...) async -> Int {
        await fixture.status("PUT", "/mails?policy", #"{"Statement": [\#(statements.joined(separator: ","))]}"#)
    }

    private func statement(
        _ effect: String, _ action: String = "s3:*", resource: String = "mails*", user: String = "bob",
        more: String = ""
    ) -> String {
        let principal = user == "*" ? user : "arn:aws:iam:::user/\(user)"
        return
            #"{"Effect": "\#(effect)", "Principal": {"AWS": "\#(principal)"}, "Action": "\#(action)", "Resource": "arn:aws:s3:::\#(resource)"\#(more)}"#
    }

    /// A request for each operation on `key` or its bucket, and the rights that a restricted key needs; nil if none do.
    private func requests(on key: String) async throws -> [(
        method: String, target: String, body: String, fields: [String: String], needs: Set<KeyScope.Right>?
    )] {
        let id = try #require(try await fixture.must("PUT", "/mails/\(key)", "x")["x-amz-version-id"])
        let (path, upload) = ("/mails/\(key)", try await fixture.beginUpload("/mails/\(key)"))
        let copy = ["x-amz-copy-source": "mails/\(key)", "x-amz-metadata-directive": "REPLACE"]
        var all: [(String, String, String, [String: String], Set<KeyScope.Right>?)] = [
            ("GET", path, "", [:], [.read]), ("HEAD", path, "", [:], [.read]),
            ("GET", "\(path)?versionId=\(id)", "", [:], [.read]),
            ("GET", path + "?attributes", "", ["x-amz-object-attributes": "ETag"], [.read]),
            ("PUT", path + "?tagging", "<Tagging><TagSet/></Tagging>", [:], [.write]),
            ("DELETE", path + "?tagging", "", [:], [.write]),
            ("PUT", path + "?acl", "", [:], [.write]), ("PUT", path + "?retention", "<Retention/>", [:], [.write]),
            (
                "PUT", path + "?legal-hold", "<LegalHold><Status>OFF</Status></LegalHold>", [:],
                [.write, .deleteVersions]
            ),
            ("PUT", path, "x", [:], [.write]), ("PUT", path, "", copy, [.read, .write]),
            ("POST", path + "?uploads", "", [:], [.write]),
            ("PUT", upload + "&partNumber=1", "x", [:], [.write]),
            ("PUT", upload + "&partNumber=1", "", ["x-amz-copy-source": "mails/\(key)"], [.read, .write]),
            ("GET", upload, "", [:], [.write]),
            (
                "POST", upload,
                "<CompleteMultipartUpload><Part><PartNumber>2</PartNumber><ETag/></Part></CompleteMultipartUpload>",
                [:], [.write]
            ),
            ("DELETE", upload, "", [:], [.write]),
        ]
        all += ["acl", "tagging", "retention", "legal-hold"].map { ("GET", "\(path)?\($0)", "", [:], [.read]) }
        all += ["list-type=2", "versions", "uploads"].map { ("GET", "/mails?\($0)&prefix=\(key)", "", [:], [.list]) }
        all += [
            ("DELETE", "\(path)?versionId=\(id)", "", [:], [.deleteVersions]), ("DELETE", path, "", [:], [.delete]),
            ("POST", "/mails?delete", "<Delete><Object><Key>\(key)</Key></Object></Delete>", [:], [.delete]),
            ("DELETE", "/mails", "", [:], nil),
        ]
        let stored = ["policy", "lifecycle", "cors", "tagging", "encryption", "publicAccessBlock", "ownershipControls"]
        let fixed = [
            "accelerate", "logging", "notification", "website", "replication", "requestPayment", "policyStatus",
        ]
        all += (stored + fixed + ["acl"]).map { ("GET", "/mails?\($0)", "", [:], nil) }
        all += ["versioning", "object-lock"].map { ("GET", "/mails?\($0)", "", [:], []) }
        all +=
            (stored + ["acl", "versioning", "object-lock", "accelerate", "logging", "notification", "requestPayment"])
            .map { ("PUT", "/mails?\($0)", "", [:], nil) }
        return all + (stored + ["website", "replication"]).map { ("DELETE", "/mails?\($0)", "", [:], nil) }
    }

    private func isDenied(_ response: S3Response) async throws -> Bool {
        try await response.text.contains("AccessDenied") || response.status == 403
    }

    @Test(arguments: 0..<32) func everyOperationObeysTheScope(mask: Int) async throws {
        let rights = Set(KeyScope.Right.allCases.enumerated().filter { mask >> $0.offset & 1 == 1 }.map(\.element))
        for (bucket, key) in [("mails", "in/a"), ("mails", "out"), ("other", "in/a")] {
            let restricted = try await fixture.with(
                scope: KeyScope(bucket: Name(bucket), prefix: "in/", rights: rights))
            for (method, target, body, fields, needs) in try await requests(on: key) {
                let isAllowed =
                    bucket == "mails" && (key == "in/a" || needs == []) && needs?.isSubset(of: rights) == true
                #expect(
                    try await isDenied(restricted.ask(method, target, Array(body.utf8), fields)) != isAllowed,
                    "\(method) \(target) with \(rights)")
            }
            for (method, target) in [("HEAD", "/mails"), ("GET", "/mails?location"), ("PUT", "/mails")] {
                #expect(await restricted.status(method, target) == (bucket == "mails" ? 200 : 403))
            }
            #expect(await restricted.status("PUT", "/other") == 403)
            #expect(try await restricted.text("GET", "/").contains("mails") == (bucket == "mails"))
        }
        let log = fixture.shared.accessLog.withLock { $0.joined() }
        #expect(S3Service.operationNames.filter { !log.contains("\"\($0)\"") } == [])
    }

    @Test func denyAppliesToEveryOperation() async throws {
        let bob = try await fixture.with(user: "bob")
        #expect(await setPolicy(statement("Allow"), statement("Deny", user: "bob")) == 204)
        for (method, target, body, fields, _) in try await requests(on: "in/a") {
            #expect(try await isDenied(bob.ask(method, target, Array(body.utf8), fields)), "\(method) \(target)")
        }
        #expect(await setPolicy(statement("Deny", user: "*")) == 204)
        #expect(await fixture.status("GET", "/mails/out") == 403)
        #expect(await fixture.status("DELETE", "/mails?policy") == 204)
    }

    @Test func policySeesTheETagOfEachEntryInMultiDelete() async throws {
        let tag = try #require(try await fixture.must("PUT", "/mails/a", "x")["ETag"])
        try await fixture.must("PUT", "/mails/b", "x")
        let policy = """
            {"Statement": {"Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObject",
             "Resource": "arn:aws:s3:::mails/*", "Condition": {"Null": {"s3:if-match": "true"}}}}
            """
        try await fixture.must("PUT", "/mails?policy", policy)
        let entries = "<Object><Key>a</Key><ETag>\(tag)</ETag></Object><Object><Key>b</Key></Object>"
        try await fixture.must("POST", "/mails?delete", "<Delete>\(entries)</Delete>")
        #expect([await fixture.status("HEAD", "/mails/a"), await fixture.status("HEAD", "/mails/b")] == [404, 200])
    }

    @Test func newPolicyAppliesImmediatelyOnOtherGateways() async throws {
        let bob = try await fixture.another().with(user: "bob")
        #expect(await bob.status("GET", "/mails/in/a") == 403)
        #expect(await setPolicy(statement("Allow", "s3:Get*", resource: "mails/in/*")) == 204)
        for (name, status) in [("in/a", 200), ("out", 403), ("in/missing", 403)] {
            #expect(await bob.status("GET", "/mails/\(name)") == status)
        }
        try await fixture.must("DELETE", "/mails?policy")
        #expect(await bob.status("GET", "/mails/in/a") == 403)
    }

    @Test(arguments: [
        #", "Condition": {"StringEquals": {"aws:SourceVpc": "a"}}"#, #", "Condition": {"Near": {"aws:Referer": "a"}}"#,
        #", "Unless": 1"#, #", "Effect": "Deny""#,
    ])
    func policyThatIsNotUnderstoodIsRefused(more: String) async throws {
        _ = try await fixture.with(user: "bob")
        #expect(await setPolicy(statement("Allow", more: more)) == 400)
        #expect(await fixture.status("GET", "/mails?policy") == 404)
    }

    @Test func forwardedAddressCountsOnlyFromTrustedProxy() async throws {
        var bob = try await fixture.with(user: "bob")
        #expect(
            await setPolicy(
                statement("Allow", more: #", "Condition": {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}"#)) == 204)
        for (chain, status) in [
            ("192.0.2.7", 200), ("192.0.2.7, 198.51.100.1", 403), ("198.51.100.1, 192.0.2.7, 10.0.0.1", 200),
        ] {
            #expect(await bob.status("GET", "/mails/out", "", ["x-forwarded-for": chain]) == status)
        }
        bob.peer = "198.51.100.1"
        #expect(await bob.status("GET", "/mails/out", "", ["x-forwarded-for": "192.0.2.7"]) == 403)
    }

    @Test func publicBucketRequiresAnonymousAccess() async throws {
        let acl = ["x-amz-acl": "public-read"]
        #expect(
            [await fixture.status("PUT", "/mails?acl", "", acl), await setPolicy(statement("Allow", user: "*"))] == [
                403, 403,
            ])
        fixture.shared.settings.withLock { $0["s3_anonymous_access"] = "true" }
        #expect(await fixture.status("PUT", "/mails/b", "", acl) == 501)
        try await fixture.must("PUT", "/mails?acl", "", acl)
        try await fixture.must("PUT", "/mails/b", "", acl)
        for (method, target, status) in [
            ("GET", "/mails/out", 200), ("PUT", "/mails/out", 403), ("GET", "/mails/out?response-content-type=a", 400),
        ] {
            #expect(await fixture.unsigned(method, target).status == status)
        }
        fixture.shared.settings.withLock { $0 = [:] }
        #expect(await fixture.unsigned("GET", "/mails/out").status == 403)
    }

    @Test func corsHeadersAreOnErrorsToo() async throws {
        let rule =
            "<CORSRule><AllowedOrigin>https://*.example.org</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule>"
        try await fixture.must("PUT", "/mails?cors", "<CORSConfiguration>\(rule)</CORSConfiguration>")
        let origin = "https://app.example.org"
        for (method, status) in [("GET", 200), ("PUT", 403)] {
            #expect(
                await fixture.unsigned(
                    "OPTIONS", "/mails/a", "", ["origin": origin, "access-control-request-method": method]
                ).status == status)
        }
        let refused = await fixture.unsigned("GET", "/mails/a", "", ["origin": origin])
        #expect(
            refused.status == 403 && refused["Access-Control-Allow-Origin"] == origin && refused["Vary"] == "Origin")
    }

    private func post(
        _ fields: [String: String], _ file: String, by signer: Fixture, pieces: Int = 1000, isTruncated: Bool = false
    ) async -> Int {
        let conditions =
            #"{"bucket": "mails"}, ["starts-with", "$key", ""], ["starts-with", "$x-amz-meta-a", ""], ["content-length-range", 1, 5000]"#
        let policy = Base64.encode(Bytes(#"{"expiration": "2030-01-01T00:00:00Z", "conditions": [\#(conditions)]}"#))
        let signature = Base64.encode(Digest.hmac(Bytes(policy), key: Bytes(signer.key.secret), .sha1))
        let all = Array(fields) + [("AWSAccessKeyId", signer.key.access), ("policy", policy), ("signature", signature)]
        let head = all.map { "--cut\r\nContent-Disposition: form-data; name=\"\($0.0)\"\r\n\r\n\($0.1)\r\n" }.joined()
        let body =
            head + "--cut\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a;b.txt\"\r\n\r\n" + file
            + (isTruncated ? "" : "\r\n--cut--\r\n")
        return await fixture.unsigned(
            "POST", "/mails", body, ["content-type": "multipart/form-data; boundary=cut"], pieces: pieces
        ).status
    }

    @Test(arguments: [1, 2, 7, 10_000]) func formIsReadInAnyPieces(pieces: Int) async throws {
        let file = String(repeating: "\r\n--cu\r", count: 500)
        #expect(await post(["key": "in/${filename}"], file, by: fixture, pieces: pieces) == 204)
        #expect(try await fixture.ask("GET", "/mails/in/a;b.txt").bytes == Array(file.utf8))
    }

    @Test func badFormStoresNothing() async throws {
        let restricted = try await fixture.with(scope: KeyScope(bucket: "mails", prefix: "in/", rights: [.write]))
        #expect(await post(["key": "new"], "x", by: restricted) == 403)
        #expect(await post(["key": "new", "x-amz-meta-b": "1"], "x", by: fixture) == 403)
        #expect(await post(["key": "new", "x-amz-meta-a": "1\r\nSet-Cookie: a"], "x", by: fixture) == 400)
        for size in [0, 5001] {
            #expect(await post(["key": "new"], String(repeating: "x", count: size), by: fixture) == 400)
        }
        #expect(await post(["key": "new"], String(repeating: "x", count: 4000), by: fixture, isTruncated: true) == 400)
        #expect(await fixture.status("GET", "/mails/new") == 404)
    }
}
