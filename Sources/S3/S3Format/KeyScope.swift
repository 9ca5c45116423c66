import Wire

/// What a restricted access key may do. It reaches objects only, never the settings of a bucket.
public struct KeyScope: Hashable, Sendable {
    public enum Right: String, CaseIterable, Sendable {
        case read, list, write, delete
        case deleteVersions = "delete-versions"
    }

    /// Nil for every bucket that the user can reach.
    public var bucket: Name?
    /// What the names of objects must begin with.
    public var prefix: Name
    public var rights: Set<Right>

    public init(bucket: Name?, prefix: Name = "", rights: Set<Right>) {
        (self.bucket, self.prefix, self.rights) = (bucket, prefix, rights)
    }

    /// The names of the rights, in a fixed order.
    public var words: [String] { Right.allCases.filter(rights.contains).map(\.rawValue) }

    init(from reader: inout ByteReader) throws(WireError) {
        bucket = try reader.readOptional { r throws(WireError) in try r.readName(atMost: S3FormatLimits.bucketName) }
        prefix = try reader.readName(atMost: S3FormatLimits.name)
        let words = try reader.readArray(atMost: S3FormatLimits.text) { r throws(WireError) in
            try r.readString(atMost: S3FormatLimits.text)
        }
        rights = Set(words.compactMap(Right.init))
    }

    func encode(into writer: inout ByteWriter) {
        writer.writeOptional(bucket) { $0.writeName($1) }
        writer.writeName(prefix)
        writer.writeArray(words) { $0.writeString($1) }
    }
}
