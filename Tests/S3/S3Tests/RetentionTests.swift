import S3
import Testing
import Wire

/// Object lock and lifecycle rules.
@Suite struct RetentionTests {
    private let fixture: Fixture
    private static let day: UInt64 = 86_400
    private static let bypass = ["x-amz-bypass-governance-retention": "true"]

    init() async throws {
        fixture = try await Fixture()
        try await fixture.must("PUT", "/mails", "", ["x-amz-bucket-object-lock-enabled": "true"])
    }

    private func date(inDays days: UInt64) -> String {
        S3Timestamp(milliseconds: fixture.clock.now.milliseconds + days * Self.day * 1000).text
    }

    private func locked(_ mode: String, days: UInt64 = 10) async throws -> String {
        let fields = ["x-amz-object-lock-mode": mode, "x-amz-object-lock-retain-until-date": date(inDays: days)]
        return "/mails/a?versionId="
            + (try #require(try await fixture.must("PUT", "/mails/a", "x", fields)["x-amz-version-id"]))
    }

    private func retention(_ mode: String, days: UInt64) -> String {
        "<Retention><Mode>\(mode)</Mode><RetainUntilDate>\(date(inDays: days))</RetainUntilDate></Retention>"
    }

    private func setRule(_ rule: String, in bucket: String = "mails") async throws {
        try await fixture.must(
            "PUT", "/\(bucket)?lifecycle",
            "<LifecycleConfiguration><Rule><Status>Enabled</Status>\(rule)</Rule></LifecycleConfiguration>")
    }

    private func sweep(afterDays days: UInt64) async throws {
        fixture.clock.advance(seconds: days * Self.day)
        try await fixture.store.sweep(isAll: true)
    }

    private static let removeEverything =
        "<Expiration><Days>1</Days></Expiration><NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>"

    @Test func complianceRetentionHoldsUntilItExpires() async throws {
        let version = try await locked("COMPLIANCE")
        #expect(await fixture.status("DELETE", version, "", Self.bypass) == 403)
        for document in [retention("COMPLIANCE", days: 5), retention("GOVERNANCE", days: 20), "<Retention/>"] {
            #expect(await fixture.status("PUT", version + "&retention", document, Self.bypass) == 403)
        }
        #expect(
            await fixture.status(
                "PUT", "/mails?versioning",
                "<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>") == 409)
        try await setRule(Self.removeEverything)
        fixture.shared.settings.withLock { $0["s3_lifecycle_day_seconds"] = "1" }
        for _ in 0..<3 { try await sweep(afterDays: 3) }
        #expect(await fixture.status("DELETE", "/mails") == 409)
        #expect(try await fixture.text("GET", version) == "x")
        try await sweep(afterDays: 2)
        #expect(try await fixture.versions().isEmpty)
    }

    @Test func governanceRetentionCanBeBypassedWithPermission() async throws {
        let version = try await locked("GOVERNANCE")
        let restricted = try await fixture.with(scope: .init(bucket: nil, rights: [.delete, .deleteVersions, .write]))
        #expect(await fixture.status("DELETE", version) == 403)
        #expect(await restricted.status("DELETE", version, "", Self.bypass) == 403)
        #expect(await fixture.status("DELETE", version, "", Self.bypass) == 204)
    }

    @Test func legalHoldOutlastsRetention() async throws {
        let version = try await locked("GOVERNANCE", days: 1)
        let writer = try await fixture.with(scope: .init(bucket: nil, rights: [.write]))
        try await writer.must("PUT", version + "&legal-hold", "<LegalHold><Status>ON</Status></LegalHold>")
        fixture.clock.advance(seconds: 2 * Self.day)
        #expect(await fixture.status("DELETE", version, "", Self.bypass) == 403)
        #expect(
            await writer.status("PUT", version + "&legal-hold", "<LegalHold><Status>OFF</Status></LegalHold>") == 403)
        try await fixture.must("PUT", version + "&legal-hold", "<LegalHold><Status>OFF</Status></LegalHold>")
        #expect(await fixture.status("DELETE", version) == 204)
    }

    @Test func gatewayWithWrongClockRemovesNothing() async throws {
        let version = try await locked("COMPLIANCE")
        try await setRule(Self.removeEverything)
        fixture.clock.advance(seconds: 20 * Self.day)
        fixture.clock.skew.withLock { $0 = -20 * Int64(Self.day) }
        #expect(await fixture.status("DELETE", version) == 503)
        await #expect(throws: S3Error.self) { try await fixture.store.sweep() }
        #expect(try await fixture.text("GET", "/mails/a") == "x")
    }

    @Test func defaultRetentionLocksEveryNewVersion() async throws {
        let other = fixture.another()
        try await other.must("PUT", "/mails/a", "free")
        let rule = "<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule>"
        try await fixture.must(
            "PUT", "/mails?object-lock",
            "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>\(rule)</ObjectLockConfiguration>")
        try await other.must("PUT", "/mails/b", "locked")
        let upload = try await other.beginUpload("/mails/c")
        #expect(
            await other.complete(upload, try await other.must("PUT", upload + "&partNumber=1", "x")["ETag"]).status
                == 200)
        let objects = try await fixture.versions().map {
            "<Object><Key>\($0.prefix(1))</Key><VersionId>\($0.dropFirst(2).dropLast())</VersionId></Object>"
        }
        let response = try XMLElement(
            document: Bytes(try await other.text("POST", "/mails?delete", "<Delete>\(objects.joined())</Delete>")))
        #expect(
            response.all("Deleted").map { $0.trimmedText("Key") } == ["a"]
                && response.all("Error").map { $0.trimmedText("Key") } == ["b", "c"])
    }

    @Test func ruleRemovesOnlyWhatItsFilterMatches() async throws {
        try await fixture.must("PUT", "/plain")
        let tagged = ["x-amz-tagging": "old=yes"]
        for (name, content, fields) in [
            ("log/due", "12345", tagged), ("log/small", "1", tagged), ("log/untagged", "12345", [:]),
            ("other", "12345", tagged),
        ] {
            try await fixture.must("PUT", "/plain/\(name)", content, fields)
        }
        let filter =
            "<Prefix>log/</Prefix><Tag><Key>old</Key><Value>yes</Value></Tag><ObjectSizeGreaterThan>2</ObjectSizeGreaterThan>"
        try await setRule("<Filter><And>\(filter)</And></Filter><Expiration><Days>2</Days></Expiration>", in: "plain")
        try await sweep(afterDays: 2)
        #expect(await fixture.status("GET", "/plain/log/due") == 200)
        try await sweep(afterDays: 1)
        #expect(
            try await fixture.text("GET", "/plain").matches(of: #/<Key>([^<]*)/#).map(\.1) == [
                "log/small", "log/untagged", "other",
            ])
    }

    @Test func objectReplacedDuringPassDoesNotExpire() async throws {
        try await fixture.must("PUT", "/plain")
        try await setRule("<Expiration><Days>1</Days></Expiration>", in: "plain")
        let other = fixture.another()
        for request in 0..<24 {
            try await fixture.must("PUT", "/plain/a", "old")
            fixture.clock.advance(seconds: 3 * Self.day)
            fixture.index.interpose(before: request) { _ = await other.status("PUT", "/plain/a", "new") }
            try await fixture.store.sweep()
            #expect(try await fixture.text("GET", "/plain/a") == "new", "before request \(request)")
        }
    }

    @Test func ruleKeepsNewestNoncurrentVersions() async throws {
        for number in 0..<5 { try await fixture.must("PUT", "/mails/a", "\(number)") }
        let all = try await fixture.versions()
        try await setRule(
            "<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays><NewerNoncurrentVersions>2</NewerNoncurrentVersions></NoncurrentVersionExpiration>"
        )
        try await sweep(afterDays: 3)
        #expect(try await fixture.versions() == Array(all.prefix(3)))
    }

    @Test func abandonedUploadIsAborted() async throws {
        let old = try await fixture.beginUpload("/mails/a")
        try await fixture.must("PUT", old + "&partNumber=1", "part")
        try await setRule(
            "<AbortIncompleteMultipartUpload><DaysAfterInitiation>2</DaysAfterInitiation></AbortIncompleteMultipartUpload>"
        )
        fixture.clock.advance(seconds: 3 * Self.day)
        let new = try await fixture.beginUpload("/mails/a")
        try await sweep(afterDays: 0)
        #expect([await fixture.status("GET", old), await fixture.status("GET", new)] == [404, 200])
        #expect(fixture.data.objects.names.isEmpty)
    }

    @Test func interruptedPassIsContinued() async throws {
        try await fixture.must("PUT", "/plain")
        for number in 0..<1100 { try await fixture.must("PUT", "/plain/\(number)") }
        try await setRule("<Expiration><Days>1</Days></Expiration>", in: "plain")
        fixture.clock.advance(seconds: 3 * Self.day)
        fixture.index.begin(stopsBefore: 40)
        try? await fixture.store.sweep(isForced: false)
        fixture.index.begin()
        #expect(await fixture.status("GET", "/plain/999") == 200)
        try await fixture.another().store.sweep(isForced: false)
        try await fixture.must("DELETE", "/plain")
    }
}
