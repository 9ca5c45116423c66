import Wire

/// The permissions of a restricted access key. Such a key cannot change the settings of a bucket.
public struct KeyScope: Hashable, Sendable, WireRecord {
    public enum Right: String, CaseIterable, Sendable {
        case read, list, write, delete
        case deleteVersions = "delete-versions"
    }

    /// The only bucket that the key may access; nil for no such restriction.
    public var bucket: Name?
    /// What the names of objects must begin with.
    public var prefix: Name
    public var rights: Set<Right>

    public init(bucket: Name?, prefix: Name = "", rights: Set<Right>) {
        (self.bucket, self.prefix, self.rights) = (bucket, prefix, rights)
    }

    /// The names of the rights, in a fixed order.
    public var rightNames: [String] { Right.allCases.filter(rights.contains).map(\.rawValue) }

    public init(fields: inout Fields<Self>) throws(WireError) {
        bucket = try fields.next(\.bucket, atMost: S3FormatLimits.bucketName)
        prefix = try fields.next(\.prefix, atMost: S3FormatLimits.name)
        let names = try fields.next(\.rightNames, atMost: S3FormatLimits.text, eachAtMost: S3FormatLimits.text)
        rights = Set(names.compactMap(Right.init))
    }
}
