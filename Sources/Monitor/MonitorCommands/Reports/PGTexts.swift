extension PGCounts: ReadableReport {
    package var text: String {
        let states = pgsByState.map { "\($0.count) \($0.stateName)" }.joined(separator: ", ")
        return (["\(numPgs) pgs: \(states); \(data.objects), \(usage)"] + data.deviations).joined(separator: "; ")
    }

    /// The used, free and total space.
    var usage: String {
        "\(TextFormat.bytes(bytesUsed)) used, \(TextFormat.bytes(bytesAvail)) / \(TextFormat.bytes(bytesTotal)) avail"
    }
}

extension PGDump: ReadableReport {
    package var text: String {
        let rows = pgStats.map { pg in
            [
                pg.pgid, pg.state, pg.version, TextFormat.osds(pg.up), TextFormat.osds(pg.acting),
                "\(pg.actingPrimary)", pg.reason ?? "",
            ]
        }
        let titles: [(String, Alignment)] = [
            ("PG_STAT", .left), ("STATE", .left), ("VERSION", .left), ("UP", .left), ("ACTING", .left),
            ("ACTING_PRIMARY", .right), ("WHY IT DOES NOT SERVE", .left),
        ]
        return "version e\(epoch)\n" + TextFormat.table(titles, rows)
    }
}

extension PGDump {
    /// The PGs with their contents, as `pg ls` shows them.
    package var listing: String {
        let rows = pgStats.map { pg -> [String] in
            var row = [pg.pgid]
            if let data = pg.statSum {
                let numbers = [
                    data.numObjects, data.numObjectsDegraded, data.numObjectsMisplaced, data.numObjectsUnfound,
                    UInt64(data.numObjectsInconsistent),
                ]
                row += numbers.map { "\($0)" }
                row.append(TextFormat.bytes(data.numBytes))
            } else {
                row += Array(repeating: "-", count: 6)
            }
            row += [
                pg.state, pg.version, TextFormat.osds(pg.up),
                "\(TextFormat.osds(pg.acting))p\(pg.actingPrimary)",
            ]
            row.append(TextFormat.time(pg.statSum?.lastScrubStamp ?? 0))
            row.append(TextFormat.time(pg.statSum?.lastDeepScrubStamp ?? 0))
            return row
        }
        let titles: [(String, Alignment)] = [
            ("PG", .left), ("OBJECTS", .right), ("DEGRADED", .right), ("MISPLACED", .right), ("UNFOUND", .right),
            ("INCONSISTENT", .right), ("BYTES", .right), ("STATE", .left), ("VERSION", .left), ("UP", .left),
            ("ACTING", .left), ("SCRUB_STAMP", .left), ("DEEP_SCRUB_STAMP", .left),
        ]
        return TextFormat.table(titles, rows)
    }
}

extension DataReport {
    /// Objects and their bytes.
    var objects: String { "\(numObjects) \(numObjects == 1 ? "object" : "objects"), \(TextFormat.bytes(dataBytes))" }

    /// Lines about copies that are not where they should be; none when all are.
    var deviations: [String] {
        var lines: [String] = []
        func add(_ count: UInt64, _ total: UInt64, _ ratio: Double, _ word: String) {
            if count > 0 { lines.append("\(count)/\(total) objects \(word) (\(TextFormat.decimal(ratio * 100, 3)) %)") }
        }
        add(degradedObjects, degradedTotal, degradedRatio, "degraded")
        add(misplacedObjects, misplacedTotal, misplacedRatio, "misplaced")
        if unfoundObjects > 0 { lines.append("\(unfoundObjects) objects unfound") }
        if scrubErrors > 0 { lines.append("\(scrubErrors) scrub errors") }
        return lines
    }

    /// The `io` section of `status`: client and recovery rates; empty while there is no I/O.
    var io: String {
        let lines = [clients, recovery].compactMap { $0 }
        return lines.isEmpty ? "" : "\n  io:\n" + lines.map { "    \($0)\n" }.joined()
    }

    private var clients: String? {
        let (reads, writes) = (readOpPerSec ?? 0, writeOpPerSec ?? 0)
        guard reads > 0 || writes > 0 else { return nil }
        var parts: [String] = []
        if reads > 0 { parts.append("\(TextFormat.bytes(readBytesSec ?? 0))/s rd") }
        if writes > 0 { parts.append("\(TextFormat.bytes(writeBytesSec ?? 0))/s wr") }
        return "client:   " + (parts + ["\(reads) op/s rd", "\(writes) op/s wr"]).joined(separator: ", ")
    }

    private var recovery: String? {
        guard degradedObjects > 0 || misplacedObjects > 0, recoveringObjectsPerSec > 0 else { return nil }
        var text = "recovery: \(TextFormat.bytes(UInt64(min(max(0, recoveringBytesPerSec.rounded()), 1e18))))/s, "
        text += "\(TextFormat.decimal(recoveringObjectsPerSec, recoveringObjectsPerSec < 10 ? 1 : 0)) objects/s"
        if let left = recoverySecondsLeft { text += ", about \(TextFormat.duration(left)) left" }
        return text
    }
}
