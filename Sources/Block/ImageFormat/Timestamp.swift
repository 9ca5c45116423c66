import Wire

/// A time in the format of RBD's headers.
public struct Timestamp: Hashable, Sendable, WireRecord {
    /// Seconds since 1970, UTC.
    public var seconds: UInt32
    public var nanoseconds: UInt32

    public init(seconds: UInt32, nanoseconds: UInt32) {
        self.seconds = seconds
        self.nanoseconds = nanoseconds
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        seconds = try fields.next(\.seconds)
        nanoseconds = try fields.next(\.nanoseconds)
    }
}

extension Timestamp: Comparable {
    public static func < (left: Timestamp, right: Timestamp) -> Bool {
        (left.seconds, left.nanoseconds) < (right.seconds, right.nanoseconds)
    }
}
