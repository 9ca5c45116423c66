import ArgumentParser
import ClusterMap
import CommandSupport
@preconcurrency import Glibc
import MonitorCommands
import Reports
import Wire

/// `nacre osd balance`.
struct BalanceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "balance",
        abstract: "Distribute the data evenly over the OSDs.",
        discussion: """
            Moves as little data as possible, and keeps to the rules of the pools. If a rule prevents an even \
            distribution, this is reported. With --map, the map comes from a file that `nacre osd getmap` has written, \
            and no cluster is needed.
            """)
    @Flag(help: "Show what would be done.") var dryRun = false
    @Option(help: ArgumentHelp("The map to use, with --dry-run.", valueName: "file")) var map: String?
    @Option(name: .customLong("pool"), help: "Only this pool; may be given several times.") var pools: [String] = []
    @Option(help: "The most copies to move at a time.") var maxMoves: Int?
    @OptionGroup var clientOptions: ClientOptions

    func run() async throws {
        if let maxMoves, maxMoves < 1 {
            throw CommandError(errno: EINVAL, "--max-moves is \(maxMoves): give 1 or more")
        }
        if let map {
            guard dryRun else {
                throw CommandError(errno: EINVAL, "a map in a file cannot be changed: add --dry-run")
            }
            return try Administration.balance(map: map, pools: pools, limit: maxMoves, output: clientOptions.output)
        }
        try await clientOptions.withAdministration {
            try await $0.balance(pools: pools, isDryRun: dryRun, limit: maxMoves)
        }
    }
}

/// `nacre osd balance`, which can also work without a cluster.
extension Administration {
    /// Balances the PGs over the OSDs, or shows how this would be done.
    package func balance(pools: [String], isDryRun: Bool, limit: Int?) async throws(CommandError) {
        var arguments = ["pools": pools.joined(separator: " "), "dry-run": isDryRun ? "true" : "false"]
        arguments["max-moves"] = limit.map(String.init)
        output.show(try await report("osd balance", arguments) as BalanceReport, plain: Self.text)
    }

    /// Shows how the PGs of the map in a file would be balanced, without a cluster.
    package static func balance(
        map path: String, pools names: [String], limit: Int?, output: Output
    ) throws(CommandError) {
        let map: OSDMap
        let bytes = try LocalFile.read(path, atMost: MapLimits.encodedSize, what: "an OSD map")
        do throws(WireError) { map = try OSDMap(decoding: bytes) } catch {
            throw CommandError(errno: EINVAL, "'\(path)' is no OSD map as `osd getmap` writes it: \(error)")
        }
        var pools: [PoolID]?
        for name in names {
            guard let pool = map.pool(named: Name(name)) else {
                throw CommandError(errno: ENOENT, "the map in '\(path)' has no pool '\(name)'")
            }
            pools = (pools ?? []) + [pool.id]
        }
        let plan = Balancer.plan(for: map, pools: pools, limit: limit ?? .max)
        output.show(BalanceReport(plan, map, pools: pools, epoch: map.epoch, isDryRun: true), plain: Self.text)
    }

    /// Formats the spread of each pool, the constraints that prevent a smaller one, and the changes as commands.
    static func text(_ report: BalanceReport) -> String {
        func spread(_ spread: BalanceReport.Spread?) -> String {
            guard let spread else { return "-" }
            return "-\(TextFormat.decimal(-spread.lowest, 2)) +\(TextFormat.decimal(spread.highest, 2))"
        }
        var text = ""
        for pool in report.pools {
            text += "pool \(pool.pool) '\(pool.poolName)': "
            text += pool.reason ?? "copies from the ideal \(spread(pool.before)), then \(spread(pool.after))"
            text += "\n"
        }
        if report.pools.count > 1 {
            text += "all pools: copies from the ideal \(spread(report.before)), then \(spread(report.after))\n"
        }
        for line in report.bound { text += "bound: \(line)\n" }
        let verb = report.dryRun ? "would move" : "move"
        text += "\(report.moves) copies \(verb) (at least \(report.leastMoves)), \(report.changes.count) PGs change"
        text += report.cut ? "; the limit of moves is reached: run it again\n" : "\n"
        guard report.dryRun else { return text }
        for change in report.changes {
            let pairs = change.mappings.map { " \($0.from) \($0.to)" }.joined()
            text += pairs.isEmpty ? "nacre osd rm-pg-upmap-items \(change.pgid)\n" : ""
            text += pairs.isEmpty ? "" : "nacre osd pg-upmap-items \(change.pgid)\(pairs)\n"
        }
        return text
    }
}
