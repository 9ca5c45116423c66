import NIOCore

/// The payload of NBD_OPT_LIST_META_CONTEXT and NBD_OPT_SET_META_CONTEXT: u32 length of the export's name, the name,
/// u32 count, and that many queries, each after its u32 length.
struct MetaContextRequest {
    let name: String
    let queries: [String]

    /// Throws the text of an NBD_REP_ERR_INVALID when the payload does not have exactly this form.
    init(_ payload: ByteBuffer) throws(OpenFailure) {
        var payload = payload
        name = try parseExportName(Self.readString(from: &payload, "name"))
        guard let count = payload.readInteger(as: UInt32.self) else {
            throw OpenFailure(.invalid, "option payload is too short")
        }
        var queries: [String] = []
        // Each query has at least four bytes, so the payload's length bounds the loop even if the count is wrong.
        for _ in 0..<count {
            let query = try Self.readString(from: &payload, "query")
            // A query that is not valid UTF-8 matches no name.
            queries.append(String(validating: query.readableBytesView, as: UTF8.self) ?? "")
        }
        guard payload.readableBytes == 0 else {
            throw OpenFailure(.invalid, "\(count) queries do not fill the option")
        }
        self.queries = queries
    }

    private static func readString(from payload: inout ByteBuffer, _ what: String) throws(OpenFailure) -> ByteBuffer {
        guard let length = payload.readInteger(as: UInt32.self) else {
            throw OpenFailure(.invalid, "option payload is too short")
        }
        guard length <= Limits.stringBytes, let bytes = payload.readSlice(length: Int(length)) else {
            throw OpenFailure(.invalid, "\(what) length \(length) does not fit into the option")
        }
        return bytes
    }

    /// The contexts of an export that match the client's queries: all of them without a query. A query that ends with a
    /// colon matches all contexts that begin with it.
    func matching(of contexts: [ExportContext]) -> [ExportContext] {
        guard !queries.isEmpty else { return contexts }
        return contexts.filter { context in
            queries.contains {
                $0.utf8.last == UInt8(ascii: ":")
                    ? context.name.utf8.starts(with: $0.utf8) : $0.isSame(as: context.name)
            }
        }
    }

    /// The contexts of an export that the client selects by their exact names.
    func selected(of contexts: [ExportContext]) -> [ExportContext] {
        contexts.filter { context in queries.contains { $0.isSame(as: context.name) } }
    }
}

extension String {
    /// Whether the bytes are the same: Swift considers some texts equal that other programs distinguish.
    func isSame(as other: String) -> Bool { utf8.elementsEqual(other.utf8) }
}
