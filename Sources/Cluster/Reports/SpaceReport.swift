import Wire

/// The reply to `df`.
package struct SpaceReport: Report {
    /// The space on disks.
    package struct Raw: Report {
        package var totalBytes: UInt64 = 0
        package var totalAvailBytes: UInt64 = 0
        package var totalUsedBytes: UInt64 = 0
        /// Equal to `totalUsedBytes`, as there is nothing between disks and pools.
        package var totalUsedRawBytes: UInt64 = 0
        /// The used share.
        package var totalUsedRawRatio: Double = 0
        /// The number of OSDs with these disks; absent for a device class.
        package var numOsds: Int?

        package init() {}

        package mutating func add(_ capacity: UInt64, _ used: UInt64) {
            totalBytes &+= capacity
            totalUsedBytes &+= used
            totalAvailBytes = totalBytes - min(totalUsedBytes, totalBytes)
            totalUsedRawBytes = totalUsedBytes
            totalUsedRawRatio = totalBytes == 0 ? 0 : Double(totalUsedBytes) / Double(totalBytes)
        }
    }

    /// A pool.
    package struct Pool: Report {
        package struct Stats: Report {
            /// Bytes in the pool's objects, not counting replicas.
            package var stored: UInt64
            /// `stored` for all copies together. Earlier releases do not send this field or the optional ones below.
            package var storedRaw: UInt64?
            /// The part of `stored` that an erasure-coded pool has not encoded; absent for a replicated pool.
            package var storedReplicated: UInt64?
            package var objects: UInt64
            package var kbUsed: UInt64
            /// Bytes of all copies, after compression.
            package var bytesUsed: UInt64
            /// The used share of the pool's capacity.
            package var percentUsed: Double
            /// How many bytes the pool can take before an OSD is full.
            package var maxAvail: UInt64
            /// 0 for no quota.
            package var quotaObjects: UInt64
            package var quotaBytes: UInt64
            /// The raw space that `maxAvail` would take with all copies.
            package var availRaw: UInt64?
            /// Reads and writes of clients, and their bytes, since the OSDs started.
            package var rd: UInt64?
            package var rdBytes: UInt64?
            package var wr: UInt64?
            package var wrBytes: UInt64?
            /// Summed over all copies: the plain and the stored size of compressed data, and the data not examined yet.
            package var compressUnderBytes: UInt64?
            package var compressBytesUsed: UInt64?
            package var compressPendingBytes: UInt64?

            package init(
                stored: UInt64, storedRaw: UInt64?, objects: UInt64, kbUsed: UInt64, bytesUsed: UInt64,
                percentUsed: Double, maxAvail: UInt64, quotaObjects: UInt64, quotaBytes: UInt64, availRaw: UInt64?,
                rd: UInt64?, rdBytes: UInt64?, wr: UInt64?, wrBytes: UInt64?
            ) {
                (self.stored, self.storedRaw, self.objects) = (stored, storedRaw, objects)
                (self.kbUsed, self.bytesUsed, self.percentUsed) = (kbUsed, bytesUsed, percentUsed)
                (self.maxAvail, self.availRaw) = (maxAvail, availRaw)
                (self.quotaObjects, self.quotaBytes) = (quotaObjects, quotaBytes)
                (self.rd, self.rdBytes, self.wr, self.wrBytes) = (rd, rdBytes, wr, wrBytes)
            }
        }

        package var name: Name
        package var id: Int64
        package var pgNum: UInt32
        package var stats: Stats
        /// The PGs that `stats` leaves out, because they have not reported to this leader; absent if there are none.
        package var unreportedPgs: Int?

        package init(name: Name, id: Int64, pgNum: UInt32, stats: Stats) {
            (self.name, self.id, self.pgNum, self.stats) = (name, id, pgNum, stats)
        }
    }

    package var stats: Raw
    package var statsByClass: [String: Raw]
    package var pools: [Pool]

    package init(stats: Raw, statsByClass: [String: Raw], pools: [Pool]) {
        (self.stats, self.statsByClass, self.pools) = (stats, statsByClass, pools)
    }
}
