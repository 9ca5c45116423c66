import Wire

/// The `lifecycle` row: how far a bucket's rules have been applied, so that another gateway can continue.
public struct LifecycleProgress: Hashable, Sendable, WireRecord {
    /// When the pass began, in milliseconds since 1970.
    public var began: UInt64
    /// The bucket's count of changes at that time.
    public var changes: UInt64
    /// The name at which the pass continues; nil once it is complete.
    public var cursor: Bytes? = .empty

    public init(began: UInt64, changes: UInt64) { (self.began, self.changes) = (began, changes) }

    public init(fields: inout Fields<Self>) throws(WireError) {
        began = try fields.next(\.began)
        changes = try fields.next(\.changes)
        cursor = try fields.next(\.cursor, atMost: S3FormatLimits.name)
    }
}
