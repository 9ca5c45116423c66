import S3Format
import Wire

/// The metadata of an account or a container, as headers in lower case.
struct SwiftMetadata {
    private(set) var fields: [ObjectDetails.Field]

    /// Metadata names that enable Swift features which are not implemented.
    private static let unsupported = ["quota-bytes", "quota-count", "web-", "access-control-"]

    init(_ stored: Bytes?) { fields = (try? ObjectDetails(decoding: stored ?? .empty).fields) ?? [] }

    var encoded: Bytes {
        var details = ObjectDetails()
        details.fields = fields
        return details.encoded
    }

    static func isSecret(_ field: ObjectDetails.Field) -> Bool {
        TemporaryURL.keyNames.contains(where: field.name.hasSuffix)
    }

    var secrets: [String] { fields.filter(Self.isSecret).map(\.value) }

    var withoutSecrets: SwiftMetadata {
        var rest = self
        rest.fields.removeAll(where: Self.isSecret)
        return rest
    }

    /// The changes that a request asks for. `kind` is `account` or `container`. An empty value removes a field.
    static func changes(in headers: HeaderFields, of kind: String) throws(S3Error) -> [ObjectDetails.Field] {
        var changes: [ObjectDetails.Field] = []
        for (header, value) in headers.all {
            let removed = Name(header).dropping("x-remove-\(kind)-meta-")
            guard let name = removed ?? Name(header).dropping("x-\(kind)-meta-") else { continue }
            let field = ObjectDetails.Field("x-\(kind)-meta-\(name)", removed == nil ? value : "")
            guard !name.isEmpty else { throw S3Error(.invalidArgument, "Metadata needs a name") }
            guard field.value.isEmpty || !unsupported.contains(where: name.text.hasPrefix) else {
                throw .notImplemented(header)
            }
            try S3Call.validateHeaderField(field)
            changes.append(field)
        }
        return changes
    }

    func applying(_ changes: [ObjectDetails.Field]) throws(S3Error) -> SwiftMetadata {
        var new = self
        for change in changes {
            new.fields.removeAll { $0.name == change.name }
            if !change.value.isEmpty { new.fields.append(change) }
        }
        new.fields.sort { $0.name < $1.name }
        guard new.fields.reduce(0, { $0 + $1.name.utf8.count + $1.value.utf8.count }) <= S3Limits.maxMetadataBytes
        else {
            throw S3Error(.metadataTooLarge, "Metadata has at most \(S3Limits.maxMetadataBytes) bytes")
        }
        return new
    }

    func headers(withSecrets: Bool) -> ResponseFields {
        fields.filter { withSecrets || !Self.isSecret($0) }.map { ($0.name, $0.value) }
    }
}
