import Protocol
import Wire

/// The operations on an image since it was opened. Each client that has it open counts its own, and reports them on
/// request (`Images.statistics`). The OSDs count the operations of Ceph's clients (`ImageUse`).
public struct ImageStatistics: Hashable, Sendable, WireRecord {
    /// Successful requests of one kind.
    public struct Sum: Hashable, Sendable {
        public var requests: UInt64 = 0
        public var bytes: UInt64 = 0
        /// The requests' total duration in nanoseconds.
        public var nanoseconds: UInt64 = 0

        package mutating func count(_ bytes: UInt64, _ nanoseconds: UInt64) {
            requests &+= 1
            self.bytes &+= bytes
            self.nanoseconds &+= nanoseconds
        }

        public static func + (left: Sum, right: Sum) -> Sum {
            var sum = left
            sum.requests &+= right.requests
            sum.bytes &+= right.bytes
            sum.nanoseconds &+= right.nanoseconds
            return sum
        }

        /// The difference since `earlier`. This is the whole sum if counting has restarted, as it does when an image is moved.
        public static func - (later: Sum, earlier: Sum) -> Sum {
            guard later.requests >= earlier.requests, later.bytes >= earlier.bytes,
                later.nanoseconds >= earlier.nanoseconds
            else { return later }
            var sum = later
            sum.requests -= earlier.requests
            sum.bytes -= earlier.bytes
            sum.nanoseconds -= earlier.nanoseconds
            return sum
        }
    }

    public var reads = Sum()
    /// Changes of every kind. Discards transfer no bytes.
    public var writes = Sum()
    /// The snapshot that is open; nil for the image itself, and from releases that do not report it.
    public package(set) var snapshot: SnapID?

    public init() {}

    public init(fields: inout Fields<Self>) throws(WireError) {
        let version = try fields.versioned("statistics of an image") { _ in .skippable(2) }
        reads = try fields.next(\.reads)
        writes = try fields.next(\.writes)
        if version > 1 { snapshot = try fields.next(\.snapshot) }
    }
}

extension ImageStatistics.Sum: WireRecord {
    public init(fields: inout Fields<Self>) throws(WireError) {
        requests = try fields.next(\.requests)
        bytes = try fields.next(\.bytes)
        nanoseconds = try fields.next(\.nanoseconds)
    }
}
