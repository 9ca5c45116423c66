import S3
import Testing

/// A setting that asks for nothing is accepted.
@Suite struct SettingTests {
    private let fixture: Fixture

    init() async throws {
        fixture = try await Fixture()
        try await fixture.must("PUT", "/mails")
    }

    @Test(arguments: [
        ("logging", "BucketLoggingStatus", "", "<LoggingEnabled><TargetBucket>b</TargetBucket></LoggingEnabled>"),
        ("notification", "NotificationConfiguration", "", "<EventBridgeConfiguration/>"),
        ("accelerate", "AccelerateConfiguration", "<Status>Suspended</Status>", "<Status>Enabled</Status>"),
        ("requestPayment", "RequestPaymentConfiguration", "<Payer>BucketOwner</Payer>", "<Payer>Requester</Payer>"),
    ])
    func missingFeatureCanOnlyBeTurnedOff(selector: String, root: String, off: String, on: String) async {
        #expect(await fixture.status("PUT", "/mails?\(selector)", "<\(root)>\(off)</\(root)>") == 200)
        #expect(await fixture.status("PUT", "/mails?\(selector)", "<\(root)>\(on)</\(root)>") == 501)
        #expect(await fixture.status("PUT", "/mails?\(selector)", "<Other/>") == 400)
    }

    @Test func replicationCanBeRemoved() async { #expect(await fixture.status("DELETE", "/mails?replication") == 204) }

    @Test func objectLockAcceptsAToken() async throws {
        try await fixture.setVersioning("Enabled")
        let body = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>"
        #expect(await fixture.status("PUT", "/mails?object-lock", body, ["x-amz-bucket-object-lock-token": "1"]) == 200)
    }
}
