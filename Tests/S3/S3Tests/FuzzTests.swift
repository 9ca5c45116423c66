import Conditions
import S3
import Testing
import Wire

/// A damaged request is served or refused, and never is the gateway's fault. Set `NACRE_SEED` to repeat a run.
@Suite struct FuzzTests {
    private struct Sample {
        var method: String
        var target: String
        var body: String
        var fields: [String: String]

        init(_ method: String, _ target: String, _ body: String = "", _ fields: [String: String] = [:]) {
            (self.method, self.target, self.body, self.fields) = (method, target, body, fields)
        }

        func mutated(_ random: inout Seeded) -> Sample {
            var copy = self
            if !body.isEmpty, !random.oneIn(4) {
                copy.body = random.mutated(body)
            } else if !fields.isEmpty, !random.oneIn(4) {
                let name = random.pick(fields.keys.sorted())
                copy.fields[name] = fields[name].map { random.mutated($0) }
            } else {
                copy.target = random.mutated(target)
            }
            return copy
        }
    }

    private static let policy = """
        {"Version": "2012-10-17", "Statement": [{"Effect": "Deny", "Principal": "*", "Action": ["s3:List*"], \
        "Resource": "arn:aws:s3:::mails", "Condition": {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}, \
        "NumericGreaterThan": {"s3:max-keys": "10"}}}]}
        """
    private static let lifecycle = """
        <LifecycleConfiguration><Rule><Status>Enabled</Status><Filter><ObjectSizeGreaterThan>5</ObjectSizeGreaterThan>\
        </Filter><Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>
        """
    private static let cors = """
        <CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod>\
        <MaxAgeSeconds>60</MaxAgeSeconds></CORSRule></CORSConfiguration>
        """
    private static let chunked = [
        "x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER", "content-encoding": "aws-chunked",
        "x-amz-trailer": "x-amz-checksum-crc32", "x-amz-decoded-content-length": "5",
    ]

    private func signedSamples(upload: String) -> [Sample] {
        [
            Sample("PUT", "/mails/a%20b", "text", ["x-amz-tagging": "a=1&b=%32", "x-amz-meta-a": "=?UTF-8?B?w6Q=?="]),
            Sample("PUT", "/mails/c", "5\r\nhello\r\n0\r\nx-amz-checksum-crc32:NhCmhg==\r\n\r\n", Self.chunked),
            Sample(
                "GET", "/other/a", "", ["range": "bytes=1-3", "if-modified-since": "Thu, 01 Jan 2026 10:00:00 GMT"]),
            Sample("GET", "/other/a?partNumber=1"),
            Sample("GET", "/mails?list-type=2&max-keys=2&delimiter=%2F&start-after=a"),
            Sample("GET", "\(upload)&max-parts=1&part-number-marker=0"),
            Sample(
                "PUT", "\(upload)&partNumber=1", "",
                ["x-amz-copy-source": "/other/a", "x-amz-copy-source-range": "bytes=0-2"]),
            Sample(
                "POST", upload,
                "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>0</ETag></Part></CompleteMultipartUpload>"
            ),
            Sample(
                "POST", "/mails?delete", "<?xml version=\"1.0\"?><Delete><Object><Key>&#99;</Key></Object></Delete>"),
            Sample("PUT", "/mails?policy", Self.policy),
            Sample("PUT", "/mails?lifecycle", Self.lifecycle),
            Sample("PUT", "/mails?cors", Self.cors),
        ]
    }

    /// What anyone can send: wrong signatures of each kind, and a form.
    private func unsignedSamples(_ fixture: Fixture) -> [Sample] {
        let (access, date) = (fixture.key.access, fixture.clock.now.signed)
        let credential = "\(access)/\(date.prefix(8))/\(RequestSigner.scope)"
        let header = "AWS4-HMAC-SHA256 Credential=\(credential),SignedHeaders=host;x-amz-date,Signature=00"
        let query =
            "X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=\(credential)&X-Amz-Date=\(date)&X-Amz-Expires=60"
            + "&X-Amz-SignedHeaders=host&X-Amz-Signature=00"
        let parts = [
            ("key", "k"), ("AWSAccessKeyId", access), ("policy", "e30="), ("signature", "AA=="), ("file", "f"),
        ]
        let form = parts.map { "--b1\r\nContent-Disposition: form-data; name=\"\($0)\"\r\n\r\n\($1)\r\n" }.joined()
        return [
            Sample(
                "GET", "/other/a", "",
                ["authorization": header, "x-amz-date": date, "x-amz-content-sha256": "UNSIGNED-PAYLOAD"]),
            Sample(
                "GET", "/other/a", "", ["authorization": "AWS \(access):AA==", "date": "Sun, 31 Jan 2027 12:00:00 GMT"]),
            Sample("GET", "/other/a?\(query)"),
            Sample("GET", "/other/a?AWSAccessKeyId=\(access)&Expires=1901396800&Signature=AA%3D%3D"),
            Sample("GET", "/swift/v1/AUTH_alice/other/a?temp_url_sig=00&temp_url_expires=1901396800"),
            Sample("POST", "/other", form + "--b1--\r\n", ["content-type": "multipart/form-data; boundary=b1"]),
        ]
    }

    private func fixtureWithAnObject() async throws -> Fixture {
        let fixture = try await Fixture()
        for bucket in ["/mails", "/other"] { try await fixture.must("PUT", bucket) }
        try await fixture.must("PUT", "/other/a", "secret")
        return fixture
    }

    @Test func damagedRequestsOfAUserAreServedOrRefused() async throws {
        var random = Seeded("signed S3 requests")
        let fixture = try await fixtureWithAnObject()
        let samples = signedSamples(upload: try await fixture.beginUpload("/mails/large"))
        var statuses: Set<Int> = []
        for _ in 0..<Seeded.rounds(15) * 100 {
            let sample = random.pick(samples).mutated(&random)
            let response = await fixture.ask(
                sample.method, sample.target, Array(sample.body.utf8), sample.fields, pieces: random.pick([3, 1000]))
            let text = try await response.text
            try #require(response.status < 500 || response.status == 501, "\(sample): \(text)")
            statuses.insert(response.status)
        }
        #expect(statuses.isSuperset(of: [200, 206, 400, 404]))
        #expect(try await fixture.text("GET", "/other/a") == "secret")
    }

    @Test func damagedRequestsWithoutAKeyGetNoData() async throws {
        var random = Seeded("unsigned S3 requests")
        let fixture = try await fixtureWithAnObject(), samples = unsignedSamples(fixture)
        for _ in 0..<Seeded.rounds(15) * 100 {
            let sample = random.pick(samples).mutated(&random)
            let response = await fixture.unsigned(
                sample.method, sample.target, sample.body, sample.fields, pieces: random.pick([3, 1000]))
            let text = try await response.text
            try #require(response.status != 500 && text != "secret", "\(sample): \(text)")
        }
        #expect(try await fixture.text("GET", "/other").matches(of: #/<Key>([^<]*)/#).map(\.1) == ["a"])
    }
}
