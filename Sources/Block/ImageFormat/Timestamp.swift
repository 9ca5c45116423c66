import Wire

/// A time in the format of RBD's headers.
public struct Timestamp: Hashable, Sendable {
    /// Seconds since 1970, UTC.
    public var seconds: UInt32
    public var nanoseconds: UInt32

    public init(seconds: UInt32, nanoseconds: UInt32) {
        self.seconds = seconds
        self.nanoseconds = nanoseconds
    }

    package var encoded: Bytes {
        .encoding {
            $0.writeU32(seconds)
            $0.writeU32(nanoseconds)
        }
    }
}

extension Timestamp: Comparable {
    public static func < (left: Timestamp, right: Timestamp) -> Bool {
        (left.seconds, left.nanoseconds) < (right.seconds, right.nanoseconds)
    }
}
