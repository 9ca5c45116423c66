import S3
import Testing
import Wire

/// Signatures as botocore makes them.
@Suite struct SignatureTests {
    let fixture: Fixture

    init() async throws { fixture = try await Fixture() }

    /// The error code for a request to a missing bucket: NoSuchBucket if the signature is accepted.
    private func handle(_ request: S3Request) async throws -> String {
        let text = try await fixture.service.handle(request, Pieces([], 1)).text
        return String(text.split(separator: "<Code>")[1].prefix { $0 != "<" })
    }

    private func request(_ method: String, _ target: String, _ fields: [(String, String)]) -> S3Request {
        var request = S3Request(method: method, target: target, fields: HeaderFields())
        request.fields.add("Host", "127.0.0.1:8080")
        for (name, value) in fields { request.fields.add(name, value) }
        return request
    }

    @Test func specialCharactersAreSignedLikeBotocore() async throws {
        let request = request(
            "PUT", "/bucket/a%20b/%C3%BC%2B%281%29~x?partNumber=2&uploadId=00ff",
            [
                ("x-amz-meta-note", "  two   spaces "), ("Content-Type", "text/plain"),
                ("X-Amz-Date", "20270131T120000Z"),
                ("X-Amz-Content-SHA256", "2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824"),
                (
                    "Authorization",
                    "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE12345678/20270131/eu-central-1/s3/aws4_request, SignedHeaders=content-type;host;x-amz-content-sha256;x-amz-date;x-amz-meta-note, Signature=a79d6094e510828e2186d9e64db13b44203327624b3f377d865708eb9a3f36d4"
                ),
            ])
        #expect(try await handle(request) == "NoSuchBucket")
    }

    @Test func queryIsSignedInCanonicalOrder() async throws {
        var request = request(
            "GET", "/bucket/?list-type=2&prefix=a%2Fb%20c&delimiter=%2F&encoding-type=url",
            [
                ("X-Amz-Date", "20270131T120000Z"),
                ("X-Amz-Content-SHA256", "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"),
                (
                    "Authorization",
                    "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE12345678/20270131/eu-central-1/s3/aws4_request, SignedHeaders=host;x-amz-content-sha256;x-amz-date, Signature=5ac2836366dfe10d042ea1f33d91567efd1dad57c75a4be8babf397578122c97"
                ),
            ])
        #expect(try await handle(request) == "NoSuchBucket")
        request.target += "&max-keys=1"
        #expect(try await handle(request) == "SignatureDoesNotMatch")
    }

    @Test func presignedURLIsVerified() async throws {
        let address =
            "/bucket/key?response-content-type=text%2Fplain&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=AKIDEXAMPLE12345678%2F20270131%2Feu-central-1%2Fs3%2Faws4_request&X-Amz-Date=20270131T120000Z&X-Amz-Expires=600&X-Amz-SignedHeaders=host&X-Amz-Signature=710b7eac705732bd4325021464dedd5c6bb9a77e5119afcf68bb4d440c996832"
        let request = request("GET", address, [])
        #expect(try await handle(request) == "NoSuchBucket")
        fixture.clock.advance(seconds: 600)
        #expect(try await handle(request) == "NoSuchBucket")
        var another = request
        // The holder of a presigned URL must not be able to change its operation.
        another.fields.add("x-amz-copy-source", "/other/secret")
        #expect(try await handle(another) == "AccessDenied")
        fixture.clock.advance(seconds: 1)
        #expect(try await handle(request) == "AccessDenied")
    }

    @Test func version2SignaturesAreVerified() async throws {
        let header = request(
            "PUT", "/bucket/a%20b/x%2By?partNumber=2&uploadId=00ff&x-id=UploadPart",
            [
                ("x-amz-meta-b", "2"), ("x-amz-meta-a", "1"), ("Content-Type", "text/plain"),
                ("Date", "Sun, 31 Jan 2027 12:00:00 GMT"),
                ("Authorization", "AWS AKIDEXAMPLE12345678:xuiA/+e8lR4/r7Ic+u/XIXRmJBk="),
            ])
        #expect(try await handle(header) == "NoSuchBucket")
        var address = request(
            "GET",
            "/bucket/key?response-content-type=text%2Fplain&AWSAccessKeyId=AKIDEXAMPLE12345678&Signature=O2zDvIkSPOhKSDiuQhQdIC3RdmE%3D&Expires=1801397400",
            [])
        #expect(try await handle(address) == "NoSuchBucket")
        fixture.clock.advance(seconds: 601)
        #expect(try await handle(address) == "AccessDenied")
        address.target += "0"
        #expect(try await handle(address) == "SignatureDoesNotMatch")
        // The string to sign would be the same.
        var folded = header
        folded.target = "/bucket/a%20b/x%2By?partNumber=2%26uploadId=00ff&x-id=UploadPart"
        #expect(try await handle(folded) == "SignatureDoesNotMatch")
        var added = header
        added.fields.add("x-amz-copy-source", "/bucket/other")
        #expect(try await handle(added) == "SignatureDoesNotMatch")
    }

    @Test func bucketPathSignedWithTrailingSlashIsAccepted() async throws {
        var bucket = request(
            "GET", "/bucket?list-type=2",
            [
                ("Date", "Sun, 31 Jan 2027 12:00:00 GMT"),
                ("Authorization", "AWS AKIDEXAMPLE12345678:1CdnUnabhpCnTMuEZ7e8UhNvKFw="),
            ])
        #expect(try await handle(bucket) == "NoSuchBucket")
        bucket.target = "/bucket/?list-type=2"
        #expect(try await handle(bucket) == "NoSuchBucket")
        bucket.target = "/bucket/x"
        #expect(try await handle(bucket) == "SignatureDoesNotMatch")
    }

    @Test func smallClockSkewIsAccepted() async throws {
        var request = request("GET", "/", [])
        RequestSigner.sign(&request, fixture.key, at: fixture.clock.now, content: "UNSIGNED-PAYLOAD")
        fixture.clock.advance(seconds: 899)
        #expect(await fixture.service.handle(request, Pieces([], 1)).status == 200)
        fixture.clock.advance(seconds: 2)
        let late = await fixture.service.handle(request, Pieces([], 1))
        #expect(late.status == 403)
        #expect(try await late.text.contains("<Code>RequestTimeTooSkewed</Code>"))
    }
}
