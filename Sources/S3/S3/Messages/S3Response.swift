import Wire

/// A stream of bytes.
public protocol ContentSource: AnyObject, Sendable {
    /// The next bytes, never empty; nil at the end.
    func next() async throws(S3Error) -> Bytes?
}

/// A source whose bytes are all in memory.
public final class SingleContent: ContentSource, @unchecked Sendable {
    private var bytes: Bytes?

    public init(_ bytes: Bytes) { self.bytes = bytes.isEmpty ? nil : bytes }

    public func next() async throws(S3Error) -> Bytes? {
        defer { bytes = nil }
        return bytes
    }
}

/// A source whose first bytes have been read already.
final class ResumedContent: ContentSource, @unchecked Sendable {
    private var first: Bytes?
    private let rest: any ContentSource

    init(_ first: Bytes, _ rest: any ContentSource) { (self.first, self.rest) = (first, rest) }

    func next() async throws(S3Error) -> Bytes? {
        if let bytes = first.take() { return bytes }
        return try await rest.next()
    }
}

typealias ResponseFields = [(name: String, value: String)]

public struct S3Response: Sendable {
    /// The response body.
    public enum Content: Sendable {
        case bytes(Bytes)
        /// A body of known length that is read from its source while it is sent.
        case stream(UInt64, any ContentSource)
        /// A length without a body: the response to HEAD.
        case head(UInt64)
    }

    public var status: Int
    public var fields: [(name: String, value: String)]
    public var content: Content

    init(_ status: Int = 200, _ fields: [(name: String, value: String)] = [], _ content: Content = .bytes(.empty)) {
        (self.status, self.fields, self.content) = (status, fields, content)
    }

    /// The number of bytes that follow the headers.
    var length: UInt64 {
        switch content {
        case .bytes(let bytes): UInt64(bytes.count)
        case .stream(let count, _): count
        case .head: 0
        }
    }

    func adding(_ more: ResponseFields) -> S3Response { S3Response(status, fields + more, content) }

    /// A response with an XML document.
    init(_ document: XMLDocument, status: Int = 200) {
        self.init(status, [("Content-Type", "application/xml")], .bytes(document.bytes))
    }

    /// An error response. `resource` is the request's path.
    public init(_ error: S3Error, resource: String, requestID: String, isHead: Bool) {
        let document = XMLDocument("Error", hasNamespace: false) { xml in
            xml.add("Code", error.code.rawValue)
            xml.add("Message", PercentCoding.encodeForXML(error.description))
            xml.add("Resource", PercentCoding.encodeForXML(resource))
            xml.add("RequestId", requestID)
        }
        let hasBody = !isHead && error.code != .notModified
        self.init(
            error.status, error.fields + (hasBody ? [("Content-Type", "application/xml")] : []),
            hasBody ? .bytes(document.bytes) : .bytes(.empty))
    }
}
