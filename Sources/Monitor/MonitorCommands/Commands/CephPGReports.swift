import ArgumentParser
import ClusterMap
import Glibc
import Protocol
import Wire

/// The machine-readable output of `pg …`: PGs, OSDs and pools, with the fields that Ceph's tools expect.
enum CephPGReports {
    /// The parts of `pg dump` that can be requested.
    enum Part: String, ExpressibleByArgument, CaseIterable, ArgumentValue {
        case all, summary, sum, delta, pools, osds, pgs
        case brief = "pgs_brief"
    }

    static func stat(_ view: ClusterView, _ caller: Caller) -> CephReport {
        let counts = view.pgCounts
        let states = counts.pgsByState.map { ["name": $0.stateName, "num": $0.count] as JSONFields }
        let summary: JSONFields = [
            "num_pg_by_state": states, "num_pgs": counts.numPgs, "num_bytes": counts.data.dataBytes,
            "total_bytes": counts.bytesTotal, "total_avail_bytes": counts.bytesAvail,
            "total_used_bytes": counts.bytesUsed, "total_used_raw_bytes": counts.bytesUsed,
        ]
        var fields: JSONFields = caller.isOfCeph ? [:] : JSONFields(counts)
        fields["pg_ready"] = true
        fields["pg_summary"] = summary
        return CephReport(fields)
    }

    /// In the native format, the text output is the usual one, and the JSON has additional fields.
    static func dump(_ view: ClusterView, _ command: PGCommands.Dump) -> CephReport {
        let dump = command.reply(view), parts = command.parts
        let hasAll = parts.isEmpty || parts.contains(.all)
        func wants(_ part: Part) -> Bool { hasAll || parts.contains(part) }
        var fields: JSONFields = ["pg_ready": true]
        var texts: [String] = []
        if parts == [.brief] {
            fields["pg_stats"] = dump.pgStats.map(briefFields)
            texts.append(table(brief: dump.pgStats))
        } else if hasAll {
            var map = JSONFields(clusterTotalFields(view))
            map["version"] = view.map.epoch.rawValue
            map["stamp"] = CephFields.time(view.wallSeconds)
            (map["last_osdmap_epoch"], map["last_pg_scan"]) = (view.map.epoch.rawValue, 0)
            (map["pg_stats_delta"], map["pool_statfs"]) = (CephFields.change, [Int]())
            if command.caller.isOfCeph { map["pg_stats"] = Self.fields(of: view.allStates, view) }
            (map["osd_stats"], map["pool_stats"]) = (osds(view), pools(view))
            if !command.caller.isOfCeph { fields = JSONFields(dump) }
            fields["pg_ready"] = true
            fields["pg_map"] = map
            texts.append(dump.text)
        } else {
            if wants(.pgs) { fields["pg_stats"] = Self.fields(of: view.allStates, view) }
            if wants(.pools) { fields["pool_stats"] = pools(view) }
            if wants(.osds) { fields["osd_stats"] = osds(view) }
            if wants(.summary) || wants(.sum) { for (name, value) in clusterTotalFields(view) { fields[name] = value } }
            if wants(.pgs) { texts.append(dump.text) }
        }
        if wants(.pools), parts != [.brief] { texts.append(table(pools: view)) }
        if wants(.osds), parts != [.brief] { texts.append(table(osds: view)) }
        if wants(.summary) || wants(.sum), parts != [.brief] {
            texts.append("\(view.pgCounts.text)\n")
        }
        let isPlain = !command.caller.isOfCeph && hasAll
        let name = parts.isEmpty ? "all" : parts.map(\.rawValue).joined(separator: ",")
        return CephReport(
            fields, text: isPlain ? dump.text : texts.joined(separator: "\n"),
            note: isPlain ? nil : "dumped \(name)")
    }

    private static func briefFields(_ pg: PGDump.PG) -> JSONFields {
        [
            "pgid": pg.pgid, "state": pg.state, "up": pg.up, "acting": pg.acting,
            "up_primary": pg.upPrimary, "acting_primary": pg.actingPrimary,
        ]
    }

    private static func table(brief pgs: [PGDump.PG]) -> String {
        let titles: [(String, Alignment)] = [
            ("PG_STAT", .left), ("STATE", .left), ("UP", .left), ("UP_PRIMARY", .right), ("ACTING", .left),
            ("ACTING_PRIMARY", .right),
        ]
        return TextFormat.table(
            titles,
            pgs.map { pg in
                [
                    pg.pgid, pg.state, TextFormat.osds(pg.up), "\(pg.upPrimary ?? -1)",
                    TextFormat.osds(pg.acting),
                    "\(pg.actingPrimary)",
                ]
            })
    }

    // MARK: OSDs and pools

    private static func table(osds view: ClusterView) -> String {
        let (held, titles) = (view.heldPGs, ["USED", "AVAIL", "USED_RAW", "TOTAL", "PG_SUM", "PRIMARY_PG_SUM"])
        var leading: [OSDID: Int] = [:]
        for primary in view.allStates.compactMap(\.pg.placement.primary) { leading[primary, default: 0] += 1 }
        let rows = view.map.osdsInOrder.compactMap { id, _ -> [String]? in
            guard let reported = view.watch.reports[id]?.statistics else { return nil }
            let (size, used) = (reported.capacity, min(reported.used, reported.capacity))
            return ["\(id.rawValue)"] + [used, size - used, used, size].map(TextFormat.bytes)
                + ["\(held[id, default: 0])", "\(leading[id, default: 0])"]
        }
        let counts = view.pgCounts
        let sum = [counts.bytesUsed, counts.bytesAvail, counts.bytesUsed, counts.bytesTotal].map(TextFormat.bytes)
        return TextFormat.table([("OSD_STAT", .left)] + titles.map { ($0, .right) }, rows + [["sum"] + sum + ["", ""]])
    }

    private static func table(pools view: ClusterView) -> String {
        let rows = view.map.poolsInOrder.map { pool in
            let contents = view.contents(of: pool)
            return ["\(pool.id)", "\(contents.objects)", "\(contents.bytes)"]
        }
        return TextFormat.table([("POOLID", .left), ("OBJECTS", .right), ("BYTES", .right)], rows)
    }

    // MARK: PG lists

    /// `pg ls` and its variants. `nacre` builds these lists from `pg dump`, which monitors of all releases answer.
    /// Ceph's tools request them directly.
    struct ListQuery: ReportHandler {
        var poolstr: Name?
        var states: [String]
        var osd: String?
        var primary = false
        static let wire: WireFields = ["poolstr": .nonEmpty, "states": .mayBeEmpty, "osd": .nonEmpty("ids")]

        func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport {
            let filter = PGFilter(states)
            var states = view.allStates
            if let poolstr {
                let pool = try view.map.existingPool(poolstr).id
                states.removeAll { $0.id.pool != pool }
            }
            if let osd {
                let osd = try OSDID(only: osd)
                _ = try view.map.existing(osd)
                states.removeAll { primary ? $0.pg.placement.primary != osd : !$0.pg.placement.members.contains(osd) }
            }
            states.removeAll { !filter.matches($0.name, inPool: $0.id.pool.rawValue) }
            let dump = PGDump(epoch: view.map.epoch.rawValue, pgStats: states.map(PGCommands.entry), pgReady: true)
            return CephReport(
                ["pg_ready": true, "epoch": dump.epoch, "pg_stats": fields(of: states, view)] as JSONFields,
                text: dump.listing)
        }
    }

    struct List: ClusterCommand, CommandAlias {
        typealias Handler = ListQuery
        static let entry = CommandEntry("pg ls", "Show PGs with their objects.")
        @Argument(help: "The number of a pool, and states.") var states: [String] = []
    }

    struct ListByPool: ClusterCommand, CommandAlias {
        typealias Handler = ListQuery
        static let entry = CommandEntry("pg ls-by-pool", "Show the PGs of a pool.")
        @Argument(help: "The pool's name.") var poolstr: String
        @Argument(help: "States.") var states: [String] = []
    }

    struct ListByOSD: ClusterCommand, CommandAlias {
        typealias Handler = ListQuery
        static let entry = CommandEntry("pg ls-by-osd", "Show the PGs that an OSD has copies of.")
        @Argument(help: "A number, or osd.N.") var osd: String
        @Argument(help: "The number of a pool, and states.") var states: [String] = []
    }

    struct ListByPrimary: ClusterCommand, CommandAlias {
        typealias Handler = ListQuery
        static let entry = CommandEntry("pg ls-by-primary", "Show the PGs whose primary is an OSD.")
        @Argument(help: "A number, or osd.N.") var osd: String
        @Argument(help: "The number of a pool, and states.") var states: [String] = []
        var primary = true
    }

    // MARK: Single PGs

    struct Map: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("pg map", "Show which OSDs a PG is on.")
        @Argument(help: "The PG, such as 1.2f.") var pgid: String

        func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport {
            let pg = try view.map.existingPG(pgid)
            let placement = view.map.placement(of: pg)
            let (up, acting) = (placement.up.map(\.rawValue), placement.acting.map(\.rawValue))
            return CephReport(
                [
                    "epoch": view.map.epoch.rawValue, "raw_pgid": pg.description, "pgid": pg.description,
                    "up": up,
                    "acting": acting,
                ] as JSONFields,
                text:
                    "osdmap e\(view.map.epoch) pg \(pg) (\(pg)) -> up \(TextFormat.osds(up)) "
                    + "acting \(TextFormat.osds(acting))"
            )
        }
    }

    struct Stuck: ClusterCommand, CommandAlias {
        typealias Handler = StuckQuery
        static let entry = CommandEntry(
            "pg dump_stuck", "Show PGs that are inactive, unclean, undersized or degraded.", aliases: ["dump-stuck"])
        @Argument(help: "inactive, unclean, stale, undersized or degraded. Default: unclean.") var states: [String] = []
        static let wire: WireFields = ["states": .nonEmpty("stuckops")]
    }

    struct StuckQuery: ReportHandler {
        var stuckops: String?

        func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport {
            let known = ["inactive", "unclean", "stale", "undersized", "degraded"]
            // In Ceph, a numeric argument is the time after which a PG counts as stuck. Here a PG counts as stuck
            // immediately.
            let wanted = (stuckops ?? "unclean").split(separator: " ").map(String.init).filter {
                Int($0) == nil
            }
            if let other = wanted.first(where: { !known.contains($0) }) {
                throw CommandFailure(
                    EINVAL, "'\(Text.short(other))' is not known: give \(known.joined(separator: ", "))")
            }
            let found = view.allStates.filter { pg in
                let words = Set(pg.name.split(separator: "+").map(String.init))
                return wanted.contains { name in
                    switch name {
                    case "inactive": !words.contains("active")
                    case "unclean": !words.contains("clean")
                    case "stale": words.contains("unknown")
                    default: words.contains(name)
                    }
                }
            }
            return CephReport(
                ["pg_ready": true, "stuck_pg_stats": fields(of: found, view)] as JSONFields,
                text: table(brief: found.map(PGCommands.entry)), note: "ok")
        }
    }

    struct Prioritize: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "pg force-recovery", "For scripts written for Ceph: PGs with the fewest copies always come first.",
            aliases: ["force-backfill", "cancel-force-recovery", "cancel-force-backfill"], isShown: false)
        @Argument(help: "PGs, such as 1.2f.") var pgids: [String]
        static let wire: WireFields = ["pgids": "pgid"]

        func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport {
            for pgid in pgids { _ = try view.map.existingPG(pgid) }
            return CephReport(
                [:] as JSONFields, text: "", note: "the order stays: PGs with the fewest copies are recovered first"
            )
        }
    }

    struct Debug: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "pg debug", "Check whether there are unfound objects, or degraded PGs.", isShown: false)
        @Argument(help: "unfound_objects_exist or degraded_pgs_exist.") var question: String
        static let wire: WireFields = ["question": "debugop"]

        func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport {
            let isTrue: Bool
            switch question {
            case "unfound_objects_exist": isTrue = view.dataCounts.counts.unfound > 0
            case "degraded_pgs_exist": isTrue = view.allStates.contains(where: \.isDegraded)
            default:
                throw CommandFailure(
                    EINVAL, "'\(Text.short(question))' is not known: give unfound_objects_exist or degraded_pgs_exist")
            }
            return CephReport(isTrue, text: isTrue ? "TRUE" : "FALSE")
        }
    }
}

extension ClusterView {
    /// The number of PGs of which each OSD has a copy or a shard.
    var heldPGs: [OSDID: Int] {
        allStates.reduce(into: [:]) { held, state in
            for osd in state.pg.placement.members { held[osd, default: 0] += 1 }
        }
    }
}
