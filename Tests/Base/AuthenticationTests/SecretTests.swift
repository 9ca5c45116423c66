import Authentication
import Testing
import Wire

@Suite struct SecretTests {
    @Test func descriptionHidesSecret() throws {
        let secret = try #require(Secret(Bytes("0123456789abcdef")))
        #expect(!"\(secret)".contains("0123"))
        #expect(Secret(Bytes("short")) == nil)
    }

    /// A key from `ceph-authtool --gen-key`, and a 32-byte key that the tool also accepts.
    @Test(arguments: [
        ("AQA+Cilrn5EVGRAAi1j0bFzRSpZl08OMHjh+rA==", 16, 0x6b29_0a3e),
        ("AQAA8VNlBQAAACAAYy/oUAh0xa1ot4wDHvG9vfOcd1nSQ4Nsxkw7e1AmhOI=", 32, 1_700_000_000),
    ])
    func cephKeysAreParsed(text: String, bytes: Int, seconds: UInt32) throws {
        let secret = try #require(Secret(text: text))
        #expect(secret.bytes.count == bytes)
        #expect(secret.made.seconds == seconds)
        #expect(secret.text == text)
    }

    @Test(arguments: [
        "", "A", "AQA+Cilrn5EVGRAAi1j0bFzRSpZl08OMHjh+rA=", "AQA+Cilrn5EVGRAAi1j0bFzRSpZl08OMHjh+rA",
        "BQA+Cilrn5EVGRAAi1j0bFzRSpZl08OMHjh+rA==", "AQA+Cilrn5EVGRAAi1j0bFzRSpZl08OMHjh+rB==",
        "AQA+Cilrn5EVGRAAi1j0bFzRSpZl08OMHjh=rA==", "AQAA8VNlBQAAAA8AfdthOO5DA3Iljymlbylu", "====",
    ])
    func invalidKeyTextIsRejected(text: String) { #expect(Secret(text: text) == nil) }

    @Test func keyKeepsItsType() throws {
        let bytes = Bytes(repeating: 1, count: 32)
        let secret = try #require(Secret(bytes, cipher: .aes256k))
        #expect(secret.text.hasPrefix("Ag") && Secret(text: secret.text)?.cipher == .aes256k)
        #expect(secret != Secret(bytes))
        #expect(Secret(bytes[0..<16], cipher: .aes256k) == nil)
    }

    @Test func equalityComparesBytes() throws {
        let (first, second) = (Bytes(repeating: 1, count: 32), Bytes(repeating: 1, count: 31).array + [2])
        #expect(try #require(Secret(first)) == #require(Secret(first, made: .init(seconds: 5))))
        #expect(try #require(Secret(first)) != #require(Secret(Bytes(second))))
        #expect(try #require(Secret(first)) != #require(Secret(first[0..<16])))
    }
}
