extension OSDCounts: ReadableReport {
    package var text: String { "\(numOsds) osds: \(numUpOsds) up, \(numInOsds) in" }
}

extension OSDTree: ReadableReport {
    package var text: String {
        let rows = (nodes + stray).map { node in
            let isOSD = node.exists != nil
            return [
                "\(node.id)", node.deviceClass ?? "",
                node.crushWeight == 0 ? "0" : TextFormat.decimal(node.crushWeight, 5),
                TextFormat.indented(node.name, node.type, node.depth), node.exists == 0 ? "DNE" : node.status ?? "",
                isOSD ? TextFormat.decimal(node.reweight ?? 0, 5) : "",
                isOSD && node.exists == 1 ? TextFormat.decimal(node.primaryAffinity ?? 1, 5) : "",
            ]
        }
        let titles: [(String, Alignment)] = [
            ("ID", .right), ("CLASS", .right), ("WEIGHT", .right), ("TYPE NAME", .left), ("STATUS", .right),
            ("REWEIGHT", .right), ("PRI-AFF", .right),
        ]
        return TextFormat.table(titles, rows)
    }
}

extension TextFormat {
    /// An up set or an acting set, with `NONE` for each hole.
    package static func osds(_ osds: [Int32]) -> String {
        "[\(osds.map { $0 == Int32.max ? "NONE" : "\($0)" }.joined(separator: ","))]"
    }

    /// The name of an item, indented by its level below the root.
    fileprivate static func indented(_ name: String, _ type: String, _ depth: Int) -> String {
        String(repeating: "    ", count: depth) + (type == "osd" ? name : "\(type) \(name)")
    }
}

extension MapDump: ReadableReport {
    package var text: String {
        var text = "epoch \(epoch)\nfsid \(fsid)\n"
        if let flags, !flags.isEmpty { text += "flags \(flags)\n" }
        for pool in pools { text += pool.text + "\n" }
        for osd in osds {
            text +=
                "osd.\(osd.osd) \(osd.up == 1 ? "up" : "down") \(osd.in == 1 ? "in" : "out") weight "
                + "\(TextFormat.decimal(osd.weight, 5)) primary_affinity \(TextFormat.decimal(osd.primaryAffinity, 5)) "
                + "up_from \(osd.upFrom) up_thru \(osd.upThru) down_at \(osd.downAt) "
                + "\(osd.publicAddr.isEmpty ? "-" : osd.publicAddr) \(osd.uuid)\(osd.slow.map { " \($0)" } ?? "")\n"
        }
        for entry in pgUpmap { text += "pg_upmap \(entry.pgid) \(entry.osds)\n" }
        for entry in pgUpmapItems {
            let pairs = entry.mappings.map { "\($0.from)->\($0.to)" }.joined(separator: ",")
            text += "pg_upmap_items \(entry.pgid) [\(pairs)]\n"
        }
        for entry in pgTemp { text += "pg_temp \(entry.pgid) \(entry.osds)\n" }
        for entry in primaryTemp { text += "primary_temp \(entry.pgid) \(entry.osd)\n" }
        return text
    }
}

extension OSDUsage: ReadableReport {
    package var text: String {
        let isTree = nodes.contains { $0.children != nil }
        var rows = (nodes + stray).map { node in
            [
                "\(node.id)", node.deviceClass ?? "", TextFormat.decimal(node.crushWeight, 5),
                node.children == nil ? TextFormat.decimal(node.reweight, 5) : "-", TextFormat.bytes(node.kb << 10),
                TextFormat.bytes(node.kbUsed << 10), TextFormat.bytes(node.kbAvail << 10),
                TextFormat.decimal(node.utilization, 2),
                TextFormat.decimal(node.var, 2), "\(node.pgs)", TextFormat.decimal(node.idealPgs, 2), node.status,
                isTree ? TextFormat.indented(node.name, node.type, node.depth) : "",
            ]
        }
        let total = [
            "", "", "", "TOTAL", TextFormat.bytes(summary.totalKb << 10), TextFormat.bytes(summary.totalKbUsed << 10),
            TextFormat.bytes(summary.totalKbAvail << 10), TextFormat.decimal(summary.averageUtilization, 2), "", "", "",
            "", "",
        ]
        rows.append(total)
        var titles: [(String, Alignment)] = [
            ("ID", .right), ("CLASS", .right), ("WEIGHT", .right), ("REWEIGHT", .right), ("SIZE", .right),
            ("RAW USE", .right), ("AVAIL", .right), ("%USE", .right), ("VAR", .right), ("PGS", .right),
            ("IDEAL", .right), ("STATUS", .left), (isTree ? "TYPE NAME" : "", .left),
        ]
        if summary.hasCompression {
            let column = titles.count - 2
            titles.insert(contentsOf: [("SAVED", .right), ("TO COMPRESS", .right)], at: column)
            for (row, usage) in ((nodes + stray).map(\.compression) + [summary.compression]).enumerated() {
                rows[row].insert(contentsOf: [usage.savedBytes, usage.pendingBytes].map(TextFormat.bytes), at: column)
            }
        }
        return TextFormat.table(titles, rows)
            + "MIN/MAX VAR: \(TextFormat.decimal(summary.minVar, 2))/\(TextFormat.decimal(summary.maxVar, 2))  STDDEV: "
            + "\(TextFormat.decimal(summary.dev, 2))  PGS FROM IDEAL: -\(TextFormat.decimal(-summary.lowestPgs, 2))/"
            + "+\(TextFormat.decimal(summary.highestPgs, 2))\n"
    }
}

extension ObjectMapping: ReadableReport {
    package var text: String {
        func set(_ osds: [Int32], _ primary: Int32) -> String {
            "(\(TextFormat.osds(osds)), p\(primary))"
        }
        return "osdmap e\(epoch) pool '\(pool)' (\(poolId)) object '\(objname)' -> pg \(rawPgid) (\(pgid)) -> up "
            + "\(set(up, upPrimary)) acting \(set(acting, actingPrimary))"
    }
}

extension TunablesReport: ReadableReport {
    /// Always JSON, as administrators know it from Ceph.
    package var text: String { String(json(pretty: true)) }
}

/// The reply to `osd crush rule dump`.
enum RuleReports: ReadableReport {
    case all([RuleReport])
    /// The rule that was named.
    case one(RuleReport)

    init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        do { self = .all(try container.decode([RuleReport].self)) } catch {
            self = .one(try container.decode(RuleReport.self))
        }
    }

    func encode(to encoder: any Encoder) throws {
        switch self {
        case .all(let rules): try rules.encode(to: encoder)
        case .one(let rule): try rule.encode(to: encoder)
        }
    }

    /// Always JSON, as administrators know it from Ceph.
    var text: String { String(json(pretty: true)) }
}
