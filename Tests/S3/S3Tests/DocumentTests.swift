import S3
import Testing
import Wire

/// Documents, times, and checksums of parts.
@Suite struct DocumentTests {
    @Test func documentIsParsed() throws {
        let text = """
            <?xml version="1.0"?><!-- a --><s3:Delete xmlns:s3="x" a='>'><Quiet/>
             <Object><Key>a&amp;b &#xfc;&#10;<![CDATA[<c>]]></Key></Object> </s3:Delete>
            """
        let element = try XMLElement(document: Bytes(text))
        #expect(element.name == "Delete" && element["Quiet"]?.text == "")
        #expect(element["Object"]?["Key"]?.text == "a&b ü\n<c>")
    }

    @Test(arguments: [
        "", "text", "<a>", "<a></b>", "<a/><b/>", "<a>&none;</a>", "<a>&#0;</a>",
        "<!DOCTYPE a [<!ENTITY b \"c\">]><a>&b;</a>", "<a b=\"></a>",
        "<a></a>x", "</a>", "<a><", "<1/>", "<a>\u{0}<", String(repeating: "<a>", count: 100_000),
        "<a>" + String(repeating: "<b/>", count: 100_001) + "</a>",
    ])
    func malformedDocumentIsRejected(text: String) {
        #expect(throws: S3Error.self) { try XMLElement(document: Bytes(text)) }
    }

    @Test func timesAreParsedAndFormatted() throws {
        let timestamp = try #require(S3Timestamp(signed: "20280229T235959Z"))
        #expect(timestamp.text == "2028-02-29T23:59:59.000Z" && timestamp.header == "Tue, 29 Feb 2028 23:59:59 GMT")
        #expect(timestamp.signed == "20280229T235959Z" && S3Timestamp(header: timestamp.header) == timestamp)
        #expect(S3Timestamp(header: "29 Feb 2028 23:59:59 +0000") == timestamp)
        for text in ["20270229T000000Z", "20271301T000000Z", "2027-01-01", "20270101T240000Z", "-0270101T000000Z"] {
            #expect(S3Timestamp(signed: text) == nil, "\(text)")
        }
    }

    /// The values are from `zlib`, for `hello`, ` world`, and both together.
    @Test func partChecksumsCombineIntoWholeChecksum() {
        let parts = [(value: "NhCmhg==", size: UInt64(5)), (value: "SjtCyw==", size: 6)]
        #expect(MultipartChecksum.fullObject(parts, .crc32) == "DUoRhQ==")
        #expect(
            MultipartChecksum.fullObject([("x", 1)], .crc32) == nil && MultipartChecksum.fullObject(parts, .sha1) == nil
        )
    }
}
