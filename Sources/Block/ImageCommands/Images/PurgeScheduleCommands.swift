import ArgumentParser
import CommandSupport
import Glibc
import RADOS
import RBD
import Reports
import Wire

/// `nacre rbd trash purge schedule …`. The parser knows it by another name, because `trash purge` is a command itself.
struct PurgeScheduleCommand: ScheduleCommand {
    static let configuration = CommandConfiguration(
        commandName: "purge-schedule", abstract: "Schedules that purge the trash.",
        discussion: """
            Typed as `rbd trash purge schedule`. Every running `nacre nbd` whose key may change the pool checks the \
            schedules each minute, and one of them does what is due.
            """,
        subcommands: subcommands, aliases: ["purge schedule"])

    struct Add: AddScheduleCommand {
        static let abstract = "Add a schedule."
        @Argument(help: .scheduleInterval) var interval: String
        @Argument(help: "The time of day of one purge, as in 14:00 (UTC) or 14:00:00-05:00.")
        var startTime: String?
        @OptionGroup var target: PoolScheduleSelector
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions

        func request() throws -> (Schedule, PoolSpec?) { try (schedule, target.scope?.poolSpec) }

        func run(_ request: (Schedule, PoolSpec?), in cluster: Cluster) async throws {
            let (schedule, poolSpec) = request
            let poolSpecs = try await cluster.pools(poolSpec)
            var planners: [ImagePlanner] = []
            for poolSpec in poolSpecs {
                planners.append(try await ImagePlanner("rbd trash purge schedule add", in: poolSpec, of: cluster))
            }
            let plan = try await ImagePlanner.plan(adding: schedule, to: planners)
            try await planOptions.carryOut(plan, in: cluster, pool: poolSpec?.pool, output: clientOptions.output) {
                for poolSpec in poolSpecs {
                    try await cluster.changeSchedules(in: poolSpec) { try await $0.addPurgeSchedule(schedule) }
                }
            }
            guard poolSpec == nil, !planOptions.dryRun else { return }
            clientOptions.output.printMessage(
                "\(poolSpecs.map(\.description).joined(separator: ", ")): pools that are made later have no schedule")
        }
    }

    struct List: ListSchedulesCommand {
        static let abstract = "Show schedules: of all pools unless one is named."
        @OptionGroup var target: PoolScheduleSelector
        @Flag(name: [.customShort("R"), .long], help: "Also those of the pool's namespaces.") var recursive = false
        @OptionGroup var clientOptions: ClientOptions

        func run(_ scope: ScheduleTarget?, in cluster: Cluster) async throws {
            if let scope, !recursive { return show(try await cluster.images(in: scope.poolSpec).purgeSchedules()) }
            if !recursive, Invocation.current.program.isOfCeph { return show(try await cluster.commonSchedules()) }
            let found = try await cluster.purgeSchedules(in: scope?.poolSpec, isAlone: !recursive)
            showTable(found.map { ScheduleListRow($0, $1) }, titles: ["POOL", "NAMESPACE", "SCHEDULE"], cells: \.cells)
        }

        private func show(_ schedules: [Schedule]) {
            clientOptions.output.show(schedules.map(ScheduleItem.init), as: .schedules) {
                $0.map { "\($0.text)\n" }.joined()
            }
        }
    }

    struct Remove: RemoveScheduleCommand {
        static let abstract = "Remove a schedule, or all of a pool."
        @Argument(help: .intervalToRemove) var interval: String?
        @Argument(help: "Its time of day, if it has one.") var startTime: String?
        @OptionGroup var target: PoolScheduleSelector
        @OptionGroup var clientOptions: ClientOptions

        func request() throws -> (PoolSpec?, Schedule?) {
            try (target.scope?.poolSpec, interval.map { try Schedule(typed: $0, startTime) })
        }

        /// If no pool is named, this removes the schedules that all pools have in common.
        func run(_ request: (PoolSpec?, Schedule?), in cluster: Cluster) async throws {
            let (poolSpec, schedule) = request
            if let poolSpec {
                return try await cluster.changeSchedules(in: poolSpec) { try await $0.removePurgeSchedules(schedule) }
            }
            let common = try await cluster.commonSchedules().filter { schedule == nil || $0 == schedule }
            guard !common.isEmpty else {
                throw CommandError(
                    errno: ENOENT, "there is no such schedule for all pools: see 'trash purge schedule ls -R'")
            }
            for poolSpec in try await cluster.pools(nil) {
                try await cluster.changeSchedules(in: poolSpec) {
                    for schedule in common { try await $0.removePurgeSchedules(schedule) }
                }
            }
        }
    }

    struct Status: ScheduleStatusCommand {
        static let abstract = "Show when the trash is purged next."
        @OptionGroup var target: PoolScheduleSelector
        @OptionGroup var clientOptions: ClientOptions

        private struct Row: Report {
            var poolName: Name
            /// Empty for the default namespace.
            var namespace: Name
            /// The time of the next purge, in the local time zone.
            var scheduleTime: String
        }

        func run(_ scope: ScheduleTarget?, in cluster: Cluster) async throws {
            let now = UInt64(Images.systemTime().seconds)
            let rows = try await cluster.purgeSchedules(in: scope?.poolSpec).map { poolSpec, schedules in
                let next = schedules.map { $0.next(after: now) }.min() ?? now
                return Row(
                    poolName: poolSpec.pool, namespace: poolSpec.namespace,
                    scheduleTime: TextFormat.localTime(Timestamp(seconds: UInt32(clamping: next), nanoseconds: 0)))
            }
            showTable(rows, as: XMLNames("scheduled", "item"), titles: ["POOL", "NAMESPACE", "SCHEDULE TIME"]) {
                [$0.poolName.text, $0.namespace.text, $0.scheduleTime]
            }
        }
    }
}

extension Cluster {
    /// The named pool or namespace, or else all RBD pools.
    fileprivate func pools(_ poolSpec: PoolSpec?) async throws -> [PoolSpec] {
        if let poolSpec { return [poolSpec] }
        return try await pools().filter { $0.application == "rbd" }.map { PoolSpec(pool: $0.name) }
    }

    /// The schedules that all RBD pools have in common.
    fileprivate func commonSchedules() async throws -> [Schedule] {
        var common: [Schedule]?
        for poolSpec in try await pools(nil) {
            let own = try await images(in: poolSpec).purgeSchedules()
            common = common?.filter(own.contains) ?? own
        }
        return common ?? []
    }

    /// The pools and namespaces that have schedules.
    fileprivate func purgeSchedules(
        in poolSpec: PoolSpec?, isAlone: Bool = false
    ) async throws -> [(PoolSpec, [Schedule])] {
        try await collectPerNamespace(in: poolSpec, isAlone: isAlone) { try await $0.purgeSchedules() }.filter {
            !$1.isEmpty
        }
    }
}
