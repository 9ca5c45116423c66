import ArgumentParser
import CommandSupport
import Glibc
import RADOS
import RBD
import Reports
import Wire

/// `nacre rbd trash purge schedule …`. The parser knows it by another name, because `trash purge` is a command itself.
struct PurgeScheduleCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "purge-schedule", abstract: "Schedules that purge the trash.",
        discussion: """
            Typed as `rbd trash purge schedule`. Every running `nacre nbd` whose key may change the pool checks the \
            schedules each minute, and one of them does what is due.
            """,
        subcommands: [Add.self, List.self, Remove.self, Status.self], aliases: ["purge schedule"])

    /// The trash that a command operates on.
    struct Place: ParsableArguments, NamesTargets {
        @Option(name: .shortAndLong, help: "The pool's name.") var pool: Name?
        @Option(help: "The namespace's name.") var namespace: Name?

        /// Nil if neither a pool nor a namespace was given, which means all pools.
        var spec: PoolSpec? {
            get throws(CommandError) {
                guard pool != nil || namespace != nil else { return nil }
                return try PoolSpec(option: pool, namespace: namespace)
            }
        }

        var targets: [String] { get throws { [try spec?.description ?? "all"] } }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "add", abstract: "Add a schedule.")
        @Argument(help: "How often: minutes, hours, days or weeks, as in 30m, 12h, 1d or 1w.") var interval: String
        @Argument(help: "The time of day of one purge, as in 14:00 (UTC) or 14:00:00-05:00.")
        var startTime: String?
        @OptionGroup var place: Place
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let (schedule, place) = (try Schedule(typed: interval, startTime), try place.spec)
            try await clientOptions.rbd { cluster in
                let places = try await cluster.pools(place)
                for place in places {
                    try await cluster.changeSchedules(in: place) { try await $0.addPurgeSchedule(schedule) }
                }
                guard place == nil else { return }
                clientOptions.output.printMessage(
                    "\(places.map(\.description).joined(separator: ", ")): pools that are made later have no schedule")
            }
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ls", abstract: "Show schedules: of all pools unless one is named.", aliases: ["list"])
        @OptionGroup var place: Place
        @Flag(name: [.customShort("R"), .long], help: "Also those of the pool's namespaces.") var recursive = false
        @OptionGroup var clientOptions: ClientOptions

        private struct Row: Report {
            var pool: Name
            /// Empty for the default namespace.
            var namespace: Name
            var items: [Item]
        }

        private struct Item: Report {
            /// `1d`, `12h` or `30m`.
            var interval: String
            /// A time of day; empty if none was given.
            var startTime: String

            init(_ schedule: Schedule) { (interval, startTime) = (schedule.intervalText, schedule.startText) }

            var text: String { "every \(interval)" + (startTime.isEmpty ? "" : " starting at \(startTime)") }
        }

        func run() async throws {
            let place = try place.spec
            try await clientOptions.rbd { cluster in
                if let place, !recursive { return show(try await cluster.images(in: place).purgeSchedules()) }
                if !recursive, Calling.current.program.isOfCeph { return show(try await cluster.commonSchedules()) }
                let rows = try await cluster.purgeSchedules(in: place, isAlone: !recursive).map {
                    Row(pool: $0.place.pool, namespace: $0.place.namespace, items: $0.found.map(Item.init))
                }
                clientOptions.output.show(rows, as: XMLNames("schedules", "schedule")) { rows in
                    Layout.table(
                        ["POOL", "NAMESPACE", "SCHEDULE"].map { ($0, .left) },
                        rows.map { [$0.pool.text, $0.namespace.text, $0.items.map(\.text).joined(separator: ", ")] })
                }
            }
        }

        private func show(_ schedules: [Schedule]) {
            clientOptions.output.show(schedules.map(Item.init), as: XMLNames("schedules", "schedule")) {
                $0.map { "\($0.text)\n" }.joined()
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "Remove a schedule, or all of a pool.", aliases: ["remove"])
        @Argument(help: "The schedule's interval. Default: all schedules.") var interval: String?
        @Argument(help: "Its time of day, if it has one.") var startTime: String?
        @OptionGroup var place: Place
        @OptionGroup var clientOptions: ClientOptions

        /// If no pool is named, this removes the schedules that all pools have in common.
        func run() async throws {
            let place = try place.spec
            let schedule = try interval.map { try Schedule(typed: $0, startTime) }
            try await clientOptions.rbd { cluster in
                if let place {
                    return try await cluster.changeSchedules(in: place) { try await $0.removePurgeSchedules(schedule) }
                }
                let common = try await cluster.commonSchedules().filter { schedule == nil || $0 == schedule }
                guard !common.isEmpty else {
                    throw CommandError(
                        errno: ENOENT, "there is no such schedule for all pools: see 'trash purge schedule ls -R'")
                }
                for place in try await cluster.pools(nil) {
                    try await cluster.changeSchedules(in: place) {
                        for schedule in common { try await $0.removePurgeSchedules(schedule) }
                    }
                }
            }
        }
    }

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status", abstract: "Show when the trash is purged next.")
        @OptionGroup var place: Place
        @OptionGroup var clientOptions: ClientOptions

        private struct Row: Report {
            var poolName: Name
            /// Empty for the default namespace.
            var namespace: Name
            /// The time of the next purge, in the local time zone.
            var scheduleTime: String
        }

        func run() async throws {
            let place = try place.spec
            try await clientOptions.rbd { cluster in
                let now = UInt64(Images.systemTime().seconds)
                let rows = try await cluster.purgeSchedules(in: place).map { place, schedules in
                    let next = schedules.map { $0.next(after: now) }.min() ?? now
                    return Row(
                        poolName: place.pool, namespace: place.namespace,
                        scheduleTime: Layout.localTime(Timestamp(seconds: UInt32(clamping: next), nanoseconds: 0)))
                }
                clientOptions.output.show(rows, as: XMLNames("scheduled", "item")) { rows in
                    Layout.table(
                        ["POOL", "NAMESPACE", "SCHEDULE TIME"].map { ($0, .left) },
                        rows.map { [$0.poolName.text, $0.namespace.text, $0.scheduleTime] })
                }
            }
        }
    }
}

extension Schedule {
    /// Parses a schedule. Throws EINVAL.
    package init(typed interval: String, _ start: String?) throws(CommandError) {
        do throws(RBDError) { try self.init(interval: interval, start: start) } catch { throw CommandError(error) }
    }
}

extension Cluster {
    /// The named pool or namespace, or else all RBD pools.
    fileprivate func pools(_ place: PoolSpec?) async throws -> [PoolSpec] {
        if let place { return [place] }
        return try await pools().filter { $0.application == "rbd" }.map { PoolSpec(pool: $0.name) }
    }

    /// The schedules that all RBD pools have in common.
    fileprivate func commonSchedules() async throws -> [Schedule] {
        var common: [Schedule]?
        for place in try await pools(nil) {
            let own = try await images(in: place).purgeSchedules()
            common = common?.filter(own.contains) ?? own
        }
        return common ?? []
    }

    /// The pools and namespaces that have schedules.
    fileprivate func purgeSchedules(
        in place: PoolSpec?, isAlone: Bool = false
    ) async throws -> [(place: PoolSpec, found: [Schedule])] {
        try await find(in: place, isAlone: isAlone) { try await $0.purgeSchedules() }.filter { !$0.found.isEmpty }
    }
}
