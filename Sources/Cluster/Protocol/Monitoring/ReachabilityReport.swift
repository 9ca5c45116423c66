import Wire

/// The OSDs that a client cannot reach, as the input of a command. Needs `ClusterFeature.brokenLinks`.
///
/// The reply has the same form, and lists the reported OSDs that another NVMe gateway may reach.
package struct ReachabilityReport: Hashable, Sendable {
    package static let words = ["client", "unreachable"]
    /// A report is repeated after this many milliseconds, unless it is empty.
    package static let period: UInt64 = 3000
    package static let maxOSDs = 1024

    package let osds: [OSDID]

    package init(_ osds: some Sequence<OSDID>) { self.osds = Array(osds.sorted().prefix(Self.maxOSDs)) }

    package init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        osds = try reader.versioned("report of reachability", supported: 1) { r, _ throws(WireError) in
            try r.readArray(atMost: Self.maxOSDs) { r throws(WireError) in OSDID(try r.readI32()) }
        }
    }

    package var encoded: Bytes {
        .encoding { $0.versioned(1) { $0.writeArray(osds) { $0.writeI32($1.rawValue) } } }
    }
}
