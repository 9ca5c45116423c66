import Protocol
import Wire

/// The numbers of objects and copies in all PGs.
package struct DataReport: Report, Hashable, Sendable {
    /// Objects.
    package var numObjects: UInt64
    /// The bytes in all objects, not counting replication.
    package var dataBytes: UInt64
    /// Missing copies.
    package var degradedObjects: UInt64
    /// How many copies there should be.
    package var degradedTotal: UInt64
    /// Missing copies divided by `degradedTotal`.
    package var degradedRatio: Double
    /// Complete copies that are not where they should be.
    package var misplacedObjects: UInt64
    /// How many copies there should be.
    package var misplacedTotal: UInt64
    /// Misplaced copies divided by `misplacedTotal`.
    package var misplacedRatio: Double
    /// Objects whose newest version no available OSD has.
    package var unfoundObjects: UInt64
    /// Bad copies that scrubs and reads have found.
    package var scrubErrors: UInt64
    /// Copies that are recovered per second.
    package var recoveringObjectsPerSec: Double
    /// Bytes that are recovered per second.
    package var recoveringBytesPerSec: Double
    /// Seconds until every copy is where it should be, at that rate; absent when there is nothing to do, or when
    /// nothing progresses.
    package var recoverySecondsLeft: UInt64?
    /// The requests of clients per second; absent from monitors of earlier releases.
    package var readOpPerSec: UInt64?
    package var readBytesSec: UInt64?
    package var writeOpPerSec: UInt64?
    package var writeBytesSec: UInt64?

    /// Computes the report from what primaries report.
    init(_ data: DataCounts) {
        let counts = data.counts
        func share(_ part: UInt64) -> Double { counts.copies == 0 ? 0 : Double(part) / Double(counts.copies) }
        numObjects = counts.objects
        dataBytes = counts.bytes
        degradedObjects = counts.degraded
        degradedTotal = counts.copies
        degradedRatio = share(counts.degraded)
        misplacedObjects = counts.misplaced
        misplacedTotal = counts.copies
        misplacedRatio = share(counts.misplaced)
        unfoundObjects = counts.unfound
        scrubErrors = data.scrubErrors
        recoveringObjectsPerSec = data.objectsPerSecond
        recoveringBytesPerSec = data.bytesPerSecond
        recoverySecondsLeft = data.secondsLeft
        // Clamped, so that wrong counts from an OSD cannot crash the monitor.
        func rounded(_ rate: Double) -> UInt64 { UInt64(min(max(0, rate.rounded()), 1e18)) }
        (readOpPerSec, readBytesSec) = (rounded(data.reads.items), rounded(data.reads.bytes))
        (writeOpPerSec, writeBytesSec) = (rounded(data.writes.items), rounded(data.writes.bytes))
    }
}

extension PGCounts {
    private enum CodingKeys: String, CodingKey {
        case numPools, numPgs, pgsByState, waiting, bytesUsed, bytesAvail, bytesTotal
    }

    /// Decodes what `encode` wrote.
    package init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: CodingKeys.self)
        self.init(
            numPools: try fields.decode(Int.self, forKey: .numPools),
            numPgs: try fields.decode(Int.self, forKey: .numPgs),
            pgsByState: try fields.decode([State].self, forKey: .pgsByState),
            waiting: try fields.decode([Waiting].self, forKey: .waiting),
            bytesUsed: try fields.decode(UInt64.self, forKey: .bytesUsed),
            bytesAvail: try fields.decode(UInt64.self, forKey: .bytesAvail),
            bytesTotal: try fields.decode(UInt64.self, forKey: .bytesTotal), data: try DataReport(from: decoder))
    }

    /// Encodes the fields of `data` at the same level as the others, where scripts look for them.
    package func encode(to encoder: any Encoder) throws {
        var fields = encoder.container(keyedBy: CodingKeys.self)
        try fields.encode(numPools, forKey: .numPools)
        try fields.encode(numPgs, forKey: .numPgs)
        try fields.encode(pgsByState, forKey: .pgsByState)
        try fields.encode(waiting, forKey: .waiting)
        try fields.encode(bytesUsed, forKey: .bytesUsed)
        try fields.encode(bytesAvail, forKey: .bytesAvail)
        try fields.encode(bytesTotal, forKey: .bytesTotal)
        try data.encode(to: encoder)
    }
}

extension PGDump {
    /// The contents of a PG, and when they were scrubbed.
    package struct PGData: Codable, Hashable, Sendable {
        /// Objects.
        package var numObjects: UInt64
        /// The bytes in the PG's objects, not counting replication.
        package var numBytes: UInt64
        /// Missing copies.
        package var numObjectsDegraded: UInt64
        /// Complete copies that are not where they should be.
        package var numObjectsMisplaced: UInt64
        /// Objects whose newest version no available OSD has.
        package var numObjectsUnfound: UInt64
        /// Objects with bad copies.
        package var numObjectsInconsistent: UInt32
        /// Bad copies.
        package var numScrubErrors: UInt32
        /// When the latest scrub ended, in seconds since 1970.
        package var lastScrubStamp: UInt64
        /// When the latest deep scrub ended.
        package var lastDeepScrubStamp: UInt64

        /// Converts the report of a primary.
        package init(_ reported: PGStatistics) {
            numObjects = reported.counts.objects
            numBytes = reported.counts.bytes
            numObjectsDegraded = reported.counts.degraded
            numObjectsMisplaced = reported.counts.misplaced
            numObjectsUnfound = reported.counts.unfound
            numObjectsInconsistent = reported.inconsistent
            numScrubErrors = reported.scrubErrors
            lastScrubStamp = reported.lastScrub
            lastDeepScrubStamp = reported.lastDeepScrub
        }
    }
}
