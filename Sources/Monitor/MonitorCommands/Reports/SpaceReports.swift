import Wire

extension SpaceReport {
    /// The tables in the format of `ceph df`.
    func text(withQuotas: Bool) -> String {
        func row(_ name: String, _ raw: Raw) -> [String] {
            [
                name, TextFormat.bytes(raw.totalBytes), TextFormat.bytes(raw.totalAvailBytes),
                TextFormat.bytes(raw.totalUsedBytes),
                TextFormat.bytes(raw.totalUsedRawBytes), TextFormat.decimal(raw.totalUsedRawRatio * 100, 2),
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
        let hasShards = pools.contains { $0.stats.storedReplicated != nil }
        if hasShards, withQuotas { titles.append(("NOT ENCODED", .right)) }
        if withQuotas { titles += [("QUOTA OBJECTS", .right), ("QUOTA BYTES", .right)] }
        let showsCompression = withQuotas && pools.contains(where: \.stats.hasCompression)
        if showsCompression { titles += ["USED COMPR", "UNDER COMPR", "SAVED", "TO COMPRESS"].map { ($0, .right) } }
        let rows = pools.map { pool in
            let stats = pool.stats
            let replicated = hasShards ? [stats.storedReplicated.map(TextFormat.bytes) ?? "-"] : []
            let quotas = [
                stats.quotaObjects == 0 ? "N/A" : "\(stats.quotaObjects)",
                stats.quotaBytes == 0 ? "N/A" : TextFormat.bytes(stats.quotaBytes),
            ]
            let usage = stats.compression
            let sizes =
                showsCompression ? [usage.storedBytes, usage.plainBytes, usage.savedBytes, usage.pendingBytes] : []
            let details: [String] = replicated + quotas + sizes.map(TextFormat.bytes)
            return [
                pool.name.text, "\(pool.id)", "\(pool.pgNum)", TextFormat.bytes(stats.stored), "\(stats.objects)",
                TextFormat.bytes(stats.bytesUsed), TextFormat.decimal(stats.percentUsed * 100, 2),
                TextFormat.bytes(stats.maxAvail),
            ] + (withQuotas ? details : [])
        }
        let classes = statsByClass.sorted { $0.key < $1.key }.map { row($0.key, $0.value) }
        let notes = pools.compactMap { pool in
            pool.unreportedPgs.map { "pool '\(pool.name)' may hold more: \($0) of its PGs have not reported\n" }
        }
        return "--- RAW STORAGE ---\n" + TextFormat.table(rawTitles, classes + [row("TOTAL", stats)])
            + "\n--- POOLS ---\n"
            + TextFormat.table(titles, rows) + notes.joined()
    }
}

/// The reply to `osd pool get-quota`.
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
            ? "N/A" : "\(TextFormat.bytes(quotaMaxBytes))  (current num bytes: \(TextFormat.bytes(currentNumBytes)))"
        return "quotas for pool '\(poolName)':\n  max objects: \(objects)\n  max bytes  : \(bytes)\n"
    }
}
