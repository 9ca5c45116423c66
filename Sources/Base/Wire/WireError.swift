/// Why bytes from a peer or a disk could not be decoded. The text names the field, the limit and what was found.
public struct WireError: Error, Hashable, CustomStringConvertible {
    /// What went wrong, for a log line or a user.
    public let description: String

    public init(_ description: String) {
        self.description = description
    }

    /// Fewer bytes left than a field needs.
    @usableFromInline @inline(never)
    static func truncated(_ needed: Int, _ left: Int) -> WireError {
        WireError("truncated: \(needed) bytes needed, \(left) left")
    }

    /// A field is longer than its limit.
    @usableFromInline @inline(never)
    static func tooLong(_ count: Int, _ limit: Int) -> WireError {
        WireError("length \(count) is over the limit of \(limit)")
    }
}
