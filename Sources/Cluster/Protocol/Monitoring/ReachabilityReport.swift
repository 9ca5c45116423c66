import Wire

/// The OSDs that a client cannot reach, as the input of a command. Needs `ClusterFeature.brokenLinks`.
///
/// The reply has the same form, and lists the reported OSDs that another NVMe gateway may reach.
package struct ReachabilityReport: Hashable, Sendable, WireRecord {
    package static let words = ["client", "unreachable"]
    /// A report is repeated after this many milliseconds, unless it is empty.
    package static let period: UInt64 = 3000
    package static let maxOSDs = 1024

    package let osds: [OSDID]

    package init(_ osds: some Sequence<OSDID>) { self.osds = Array(osds.sorted().prefix(Self.maxOSDs)) }

    package init(fields: inout Fields<Self>) throws(WireError) {
        try fields.versioned("report of reachability")
        osds = try fields.next(\.osds, atMost: Self.maxOSDs)
    }
}
