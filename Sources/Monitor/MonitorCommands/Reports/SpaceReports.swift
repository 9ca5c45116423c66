import Wire

/// The answer to `df`.
package struct SpaceReport: Report {
    /// The space on disks.
    package struct Raw: Report {
        package var totalBytes: UInt64 = 0
        package var totalAvailBytes: UInt64 = 0
        package var totalUsedBytes: UInt64 = 0
        /// The same number, as there is nothing between disks and pools.
        var totalUsedRawBytes: UInt64 = 0
        /// The used share.
        var totalUsedRawRatio: Double = 0
        /// The number of OSDs with these disks; absent for a device class.
        var numOsds: Int?

        mutating func add(_ capacity: UInt64, _ used: UInt64) {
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
            /// Bytes in its objects, each counted once.
            package var stored: UInt64
            /// The same for every copy. Earlier releases do not send this field and the optional ones below.
            var storedRaw: UInt64?
            package var objects: UInt64
            var kbUsed: UInt64
            /// Bytes of all copies.
            package var bytesUsed: UInt64
            /// The used share of what it could hold.
            package var percentUsed: Double
            /// How many bytes it can take before an OSD is full.
            package var maxAvail: UInt64
            /// 0 for no quota.
            var quotaObjects: UInt64
            package var quotaBytes: UInt64
            /// The space that all copies of these bytes would need.
            var availRaw: UInt64?
            /// Reads and writes of clients, and their bytes, since the OSDs started.
            package var rd: UInt64?
            package var rdBytes: UInt64?
            package var wr: UInt64?
            package var wrBytes: UInt64?
        }

        package var name: Name
        package var id: Int64
        var pgNum: UInt32
        package var stats: Stats
    }

    package var stats: Raw
    var statsByClass: [String: Raw]
    package var pools: [Pool]

    /// The tables in the format that administrators know.
    func text(withQuotas: Bool) -> String {
        func row(_ name: String, _ raw: Raw) -> [String] {
            [
                name, Layout.bytes(raw.totalBytes), Layout.bytes(raw.totalAvailBytes), Layout.bytes(raw.totalUsedBytes),
                Layout.bytes(raw.totalUsedRawBytes), Layout.decimal(raw.totalUsedRawRatio * 100, 2),
            ]
        }
        let rawTitles: [(String, Alignment)] = [
            ("CLASS", .left), ("SIZE", .right), ("AVAIL", .right), ("USED", .right), ("RAW USED", .right),
            ("%RAW USED", .right),
        ]
        var titles: [(String, Alignment)] = [
            ("POOL", .left), ("ID", .right), ("PGS", .right), ("STORED", .right), ("OBJECTS", .right), ("USED", .right),
            ("%USED", .right), ("MAX AVAIL", .right),
        ]
        if withQuotas { titles += [("QUOTA OBJECTS", .right), ("QUOTA BYTES", .right)] }
        let rows = pools.map { pool in
            let stats = pool.stats
            let quotas = [
                stats.quotaObjects == 0 ? "N/A" : "\(stats.quotaObjects)",
                stats.quotaBytes == 0 ? "N/A" : Layout.bytes(stats.quotaBytes),
            ]
            return [
                pool.name.text, "\(pool.id)", "\(pool.pgNum)", Layout.bytes(stats.stored), "\(stats.objects)",
                Layout.bytes(stats.bytesUsed), Layout.decimal(stats.percentUsed * 100, 2), Layout.bytes(stats.maxAvail),
            ] + (withQuotas ? quotas : [])
        }
        let classes = statsByClass.sorted { $0.key < $1.key }.map { row($0.key, $0.value) }
        return "--- RAW STORAGE ---\n" + Layout.table(rawTitles, classes + [row("TOTAL", stats)]) + "\n--- POOLS ---\n"
            + Layout.table(titles, rows)
    }
}

/// The answer to `osd pool get-quota`.
package struct QuotaReport: ReadableReport {
    var poolName: Name
    var poolId: Int64
    /// 0 means no limit, here and below.
    var quotaMaxObjects: UInt64
    var currentNumObjects: UInt64
    var quotaMaxBytes: UInt64
    var currentNumBytes: UInt64

    package var text: String {
        let objects =
            quotaMaxObjects == 0
            ? "N/A" : "\(quotaMaxObjects) objects  (current num objects: \(currentNumObjects) objects)"
        let bytes =
            quotaMaxBytes == 0
            ? "N/A" : "\(Layout.bytes(quotaMaxBytes))  (current num bytes: \(Layout.bytes(currentNumBytes)))"
        return "quotas for pool '\(poolName)':\n  max objects: \(objects)\n  max bytes  : \(bytes)\n"
    }
}
