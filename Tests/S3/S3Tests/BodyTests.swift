import S3
import Testing
import Wire

/// The encodings of request bodies.
@Suite struct BodyTests {
    private static let signatures = [
        "1bf96b63da0cdc6da4187078096fd615ed558a0a9f840a659d57530b954d6e79",
        "db9126e06a8f290237e24bc58dbc63aae845ea373769c0649ed7544a4958424d",
        "e19d2e4e41916f3dcc6e1428148a207f2f9c2c6d6cf02c3d8a03165e4730d691",
    ]
    private static let seventy = String(repeating: "x", count: 70)

    private func read(
        _ text: String, _ format: String, _ fields: [String: String] = [:], decoded: Int = 74, pieces: Int = 7
    ) async throws -> String {
        var request = S3Request(method: "PUT", target: "/", fields: HeaderFields())
        if format.hasPrefix("STREAMING") { request.fields.add("x-amz-decoded-content-length", "\(decoded)") }
        for (name, value) in fields { request.fields.add(name, value) }
        let signer = SignatureV4(
            secret: "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY", date: "20270131T120000Z",
            scope: "20270131/eu-central-1/s3/aws4_request")
        let body = try RequestBody(
            Pieces(Array(text.utf8), pieces), of: request, try RequestBody.Format(format),
            ChunkDecoder.Signatures(by: signer, previous: String(repeating: "a", count: 64)))
        return String(try await body.document(within: MemoryBudget()))
    }

    @Test(arguments: [1, 7, 1000]) func signedChunksAreDecoded(pieces: Int) async throws {
        let (s, x) = (Self.signatures, Self.seventy)
        let text =
            "46;chunk-signature=\(s[0])\r\n\(x)\r\n4;chunk-signature=\(s[1])\r\ntail\r\n0;chunk-signature=\(s[2])\r\n\r\n"
        let format = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"
        #expect(try await read(text, format, pieces: pieces) == x + "tail")
        await #expect(throws: S3Error.self) { try await read(text.replacing("tail", with: "tale"), format) }
        await #expect(throws: S3Error.self) { try await read(String(text.dropLast(100)), format) }
        await #expect(throws: S3Error.self) { try await read(text, format, decoded: 73) }
        await #expect(throws: S3Error.self) { try await read(text, format, decoded: 75) }
    }

    @Test func trailerSignatureIsVerified() async throws {
        let (s, x) = (Self.signatures, Self.seventy)
        let signature = "01d204dd9de1704d5508921f20115b116aa61b14b6c1717d1f0bfc720010359e"
        let text =
            "46;chunk-signature=\(s[0])\r\n\(x)\r\n4;chunk-signature=\(s[1])\r\ntail\r\n0;chunk-signature=\(s[2])\r\n"
            + "x-amz-checksum-crc32:AAAAAA==\n\r\nx-amz-trailer-signature:\(signature)\r\n\r\n"
        let format = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER"
        let announced = ["x-amz-trailer": "x-amz-checksum-crc32"]
        // The signature is right, and the checksum that it covers is wrong.
        let signed = await #expect(throws: S3Error.self) { try await read(text, format, announced) }
        #expect(signed?.code == .badDigest)
        let forged = await #expect(throws: S3Error.self) {
            try await read(text.replacing(signature, with: s[0]), format, announced)
        }
        #expect(forged?.code == .signatureDoesNotMatch)
        let unannounced = await #expect(throws: S3Error.self) { try await read(text, format) }
        #expect(unannounced?.code == .invalidRequest)
    }

    @Test func unsignedChunksHaveChecksumTrailer() async throws {
        let format = "STREAMING-UNSIGNED-PAYLOAD-TRAILER"
        let announced = ["x-amz-trailer": "x-amz-checksum-crc32"]
        // Computed with `zlib.crc32`.
        let text = "5\r\nhello\r\n0\r\nx-amz-checksum-crc32:NhCmhg==\r\n\r\n"
        #expect(try await read(text, format, announced, decoded: 5) == "hello")
        await #expect(throws: S3Error.self) {
            try await read(text.replacing("hello", with: "hallo"), format, announced, decoded: 5)
        }
        await #expect(throws: S3Error.self) { try await read("5\r\nhello\r\n0\r\n\r\n", format, announced, decoded: 5) }
    }

    @Test(arguments: [
        "x\r\n", "-5\r\nhello\r\n", "5\nhello\r\n0\r\n\r\n", "5\r\nhello0\r\n\r\n", "ffffffffffffffffff\r\n",
        String(repeating: "5", count: 5000),
    ])
    func malformedChunkIsRejected(text: String) async throws {
        await #expect(throws: S3Error.self) {
            try await read(text, "STREAMING-UNSIGNED-PAYLOAD-TRAILER", decoded: 5)
        }
    }

    @Test(arguments: [
        ("x-amz-checksum-crc32", "NhCmhg=="), ("x-amz-checksum-crc32c", "mnG7TA=="),
        ("x-amz-checksum-sha1", "qvTGHdzF6KLavt4PO0gs2a6pQ00="),
        ("x-amz-checksum-sha256", "LPJNul+wow4m6DsqxbninhsWHlwfp0JecwQzYpOLmCQ="),
        ("content-md5", "XUFAKrxLKna5cZ2REBfFkg=="),
    ])
    func checksumsAreCompared(name: String, value: String) async throws {
        #expect(try await read("hello", "UNSIGNED-PAYLOAD", [name: value]) == "hello")
        await #expect(throws: S3Error.self) { try await read("hallo", "UNSIGNED-PAYLOAD", [name: value]) }
        await #expect(throws: S3Error.self) { try await read("hello", "UNSIGNED-PAYLOAD", [name: "AAA"]) }
    }
}
