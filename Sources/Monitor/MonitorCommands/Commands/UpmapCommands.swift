import ArgumentParser
import CRUSH
import ClusterMap
import Glibc
import Wire

/// `osd pg-upmap-items`, `osd rm-pg-upmap-items` and `osd balance`: exceptions from where CRUSH places PGs.
enum UpmapCommands {
    struct SetItems: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "osd pg-upmap-items", "Replace OSDs of a placement group.",
            discussion: "`nacre osd pg-upmap-items 1.2f 3 5` moves the copy of PG 1.2f from osd.3 to osd.5.")
        @Argument(help: "The PG, such as 1.2f.") var pgid: String
        @Argument(help: "Pairs of OSDs: the one that is replaced, and its replacement.") var osds: [String]

        /// Replaces OSDs of a PG. Refuses items that would have no effect, or that would break the rule.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let (pg, pool) = try pg(named: pgid, draft.map)
            let limit = Int(max(pool.size, MapLimits.poolSize))
            guard osds.count.isMultiple(of: 2), osds.count / 2 <= limit else {
                throw CommandFailure(
                    EINVAL, "give pairs of OSDs, FROM TO, at most \(limit): these are \(osds.count) OSDs")
            }
            let ids = try osds.map(OSDID.init(typed:))
            for id in ids { _ = try draft.map.existing(id) }
            let items = stride(from: 0, to: ids.count, by: 2).map { UpmapItem(from: ids[$0], to: ids[$0 + 1]) }
            do throws(BalanceError) { try draft.map.check(items, of: pg, in: pool) } catch {
                throw CommandFailure(EINVAL, error.description)
            }
            if draft.map.exceptions.upmapItems[pg] != items {
                var changes = PGExceptions()
                changes.upmapItems[pg] = items
                draft.set(changes)
            }
            let text = items.map(\.description).joined(separator: ",")
            return "set \(pg) pg_upmap_items mapping to [\(text)]"
        }
    }

    struct RemoveItems: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "osd rm-pg-upmap-items", "Remove the upmap items of a placement group, so that CRUSH alone places it.")
        @Argument(help: "The PG, such as 1.2f.") var pgid: String

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let (pg, _) = try pg(named: pgid, draft.map)
            if draft.map.exceptions.upmapItems[pg] != nil {
                var changes = PGExceptions()
                changes.upmapItems[pg] = []
                draft.set(changes)
            }
            return "clear \(pg) pg_upmap_items mapping"
        }
    }

    private static func pg(named text: String, _ map: OSDMap) throws(CommandFailure) -> (PGID, Pool) {
        guard let pg = PGID(text) else {
            throw CommandFailure(EINVAL, "'\(Text.short(text))' is no group: give POOL.NUMBER, such as 1.2f")
        }
        guard let pool = map.pools[pg.pool] else {
            throw CommandFailure(ENOENT, "pool \(pg.pool) does not exist: `osd pool ls detail` shows those that do")
        }
        guard pg.seed < pool.groupCount else {
            throw CommandFailure(
                ENOENT, "PG \(pg) does not exist: pool '\(pool.name)' has \(pool.groupCount) PGs")
        }
        return (pg, pool)
    }

    // MARK: Balance

    /// Replaces OSDs of PGs until every OSD has its share, or only shows these replacements.
    struct Balance: ChangeHandler {
        var pools: String?
        var dryRun = false
        var maxMoves: NumberArgument<Int>?
        static let wire: WireFields = ["dryRun": "dry-run", "maxMoves": "max-moves"]

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let limit = try maxMoves?.value(in: 1...1_000_000) ?? MonitorBounds.balanceMoves
            var pools: [PoolID]?
            if let names = self.pools, !names.isEmpty {
                pools = []
                for name in names.split(atByte: " ") {
                    pools?.append(try draft.map.existingPool(Name(name)).id)
                }
            }
            let plan = Balancer.plan(for: draft.map, pools: pools, limit: limit)
            let report = BalanceReport(plan, draft.map, pools: pools, epoch: view.map.epoch, isDryRun: dryRun)
            if !dryRun, !plan.changes.isEmpty { draft.set(plan.changes) }
            return CommandResult(report)
        }
    }
}

extension BalanceReport {
    /// The part of a plan that is about the requested pools, or about all.
    package init(_ plan: BalancePlan, _ map: OSDMap, pools: [PoolID]?, epoch: Epoch, isDryRun: Bool) {
        func spread(_ spread: BalancePlan.Spread) -> Spread {
            Spread(lowest: (spread.lowest * 100).rounded() / 100, highest: (spread.highest * 100).rounded() / 100)
        }
        self.init(
            epoch: epoch.rawValue, dryRun: isDryRun,
            pools: map.poolsInOrder.filter { pools?.contains($0.id) ?? true }.map { pool in
                Pool(
                    pool: pool.id.rawValue, poolName: pool.name, before: plan.before[pool.id].map(spread),
                    after: plan.after[pool.id].map(spread), reason: plan.skipped[pool.id]?.description)
            },
            before: spread(plan.totalBefore), after: spread(plan.totalAfter), moves: plan.moves.count,
            leastMoves: plan.leastMoves, cut: plan.isCut, bound: plan.bindings.map(\.reason),
            changes: plan.changes.upmapItems.sorted { $0.key < $1.key }.map { pg, items in
                Change(
                    pgid: pg.description,
                    mappings: items.map { .init(from: $0.from.rawValue, to: $0.to.rawValue) })
            })
    }
}
