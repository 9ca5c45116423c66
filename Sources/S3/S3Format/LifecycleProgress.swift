import Wire

/// The `lifecycle` row: how far a bucket's rules have been applied, so that another gateway can continue.
public struct LifecycleProgress: Hashable, Sendable {
    /// When the pass began, in milliseconds since 1970.
    public var began: UInt64
    /// The bucket's count of changes at that time.
    public var changes: UInt64
    /// The name at which the pass continues; nil once it is complete.
    public var cursor: Bytes? = .empty

    public init(began: UInt64, changes: UInt64) { (self.began, self.changes) = (began, changes) }

    public init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        (began, changes) = (try reader.readU64(), try reader.readU64())
        cursor = try reader.readOptional { r throws(WireError) in try r.readBytes(atMost: S3FormatLimits.name) }
    }

    public var encoded: Bytes {
        .encoding { writer in
            writer.writeU64(began)
            writer.writeU64(changes)
            writer.writeOptional(cursor) { $0.writeBytes($1) }
        }
    }
}
