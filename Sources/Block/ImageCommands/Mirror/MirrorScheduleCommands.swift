import ArgumentParser
import CommandSupport
import Glibc
import ImageMirroring
import RADOS
import RBD
import Reports
import Wire

/// `nacre rbd mirror snapshot …`.
struct MirrorSnapshotCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "snapshot", abstract: "Choose how often images are copied.", subcommands: [Schedules.self])

    struct Schedules: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "schedule", abstract: "Schedules of the snapshots that the other site copies.",
            discussion: """
                The schedules of an image apply, or else those of its namespace, or those of its pool. Without any, images \
                are copied every five minutes. Each site has its own schedules, for the images whose primary it is.
                """, subcommands: [Add.self, List.self, Remove.self, Status.self])
    }

    struct Target: ParsableArguments, NamesTargets {
        @Option(name: .shortAndLong, help: "The pool's name.") var pool: Name?
        @Option(help: "The namespace's name.") var namespace: Name?
        @Option(help: ArgumentHelp("An image, as [pool/]image.", valueName: "image-spec")) var image: String?

        var scope: ScheduleTarget? {
            get throws(CommandError) { try ScheduleTarget(pool: pool, namespace: namespace, image: image, group: nil) }
        }

        var targets: [String] { get throws { [try scope?.description ?? "all"] } }

        /// Changes the schedules of the target.
        func change(_ options: ClientOptions, _ body: (inout [Schedule], String) throws(RBDError) -> Void) async throws
        {
            guard let scope = try scope else {
                throw CommandError(errno: EINVAL, "nothing is named: give --pool or --image")
            }
            try await options.mirror(in: scope.poolSpec) { mirror in
                try await mirror.requireMode()
                var id = ""
                if case .image(let name) = scope.subject {
                    id = try await MirroredImage(name, in: mirror.images).info.id
                }
                try await mirror.directory.changeSchedules(of: id) { all throws(RBDError) in
                    try body(&all, scope.description)
                }
            }
        }

        /// The results of `body` for the target's pool or namespace and what is in it, or for all that are mirrored.
        func find<Found>(
            in cluster: Cluster, isAlone: Bool, _ body: (PoolMirror, PoolSpec, Name?) async throws -> [Found]
        ) async throws -> [Found] {
            let scope = try scope
            let image: Name? = if case .image(let name)? = scope?.subject { name } else { nil }
            let places = try await cluster.find(in: scope?.poolSpec, isAlone: isAlone || image != nil) { images in
                try await MirrorDirectory(images).mode().map { [$0] } ?? []
            }
            var found: [Found] = []
            for (place, modes) in places where !modes.isEmpty {
                found += try await cluster.withMirror(in: place) { mirror in
                    if let image { _ = try await MirroredImage(image, in: mirror.images) }
                    return try await body(mirror, place, image)
                }
            }
            return found
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "add", abstract: "Copy images at these times.")
        @Argument(help: "How often: minutes, hours, days or weeks, as in 30m, 12h, 1d or 1w.") var interval: String
        @Argument(help: "A time of day at which one of the copies begins, as in 14:00 (UTC) or 14:00:00-05:00.")
        var startTime: String?
        @OptionGroup var target: Target
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let schedule = try Schedule(typed: interval, startTime)
            try await target.change(clientOptions) { all, _ in if !all.contains(schedule) { all.append(schedule) } }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "Remove a schedule, or all.", aliases: ["remove"])
        @Argument(help: "The schedule's interval. Default: all schedules.") var interval: String?
        @Argument(help: "Its time of day.") var startTime: String?
        @OptionGroup var target: Target
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let schedule = try interval.map { try Schedule(typed: $0, startTime) }
            try await target.change(clientOptions) { all, label throws(RBDError) in
                guard all.contains(where: { schedule == nil || $0 == schedule }) else {
                    throw RBDError(
                        errno: ENOENT, "'\(label)' has no such schedule of its own: see 'mirror snapshot schedule ls'")
                }
                all.removeAll { schedule == nil || $0 == schedule }
            }
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ls", abstract: "Show schedules: all unless something is named.", aliases: ["list"])
        @OptionGroup var target: Target
        @Flag(name: [.customShort("R"), .long], help: "Also show those of the namespaces and images in it.")
        var recursive = false
        @OptionGroup var clientOptions: ClientOptions

        private struct Item: Report {
            var interval: String
            var startTime: String

            var text: String { "every \(interval)" + (startTime.isEmpty ? "" : " starting at \(startTime)") }
        }

        private struct Row: Report {
            var pool: Name
            var namespace: Name
            /// `-` for all images.
            var image: Name
            var items: [Item]
        }

        func run() async throws {
            let isRecursive = try recursive || target.scope == nil
            try await clientOptions.rbd { cluster in
                let rows = try await target.find(in: cluster, isAlone: !isRecursive) { mirror, place, image in
                    var rows: [Row] = []
                    for (id, schedules) in try await mirror.directory.schedules() {
                        let name = id.isEmpty ? nil : try await mirror.images.name(of: id)
                        guard id.isEmpty == (name == nil), name == image || isRecursive && image == nil else {
                            continue
                        }
                        let items = schedules.map { Item(interval: $0.intervalText, startTime: $0.startText) }
                        rows.append(Row(pool: place.pool, namespace: place.namespace, image: name ?? "-", items: items))
                    }
                    return rows.sorted { $0.image < $1.image }
                }
                let names = XMLNames("schedules", "schedule")
                guard isRecursive else {
                    return clientOptions.output.show(rows.flatMap(\.items), as: names) {
                        $0.map(\.text).joined(separator: ", ")
                    }
                }
                clientOptions.output.show(rows, as: names) { rows in
                    Layout.table(
                        ["POOL", "NAMESPACE", "IMAGE", "SCHEDULE"].map { ($0, .left) },
                        rows.map {
                            [
                                $0.pool.text, $0.namespace.text, $0.image.text,
                                $0.items.map(\.text).joined(separator: ", "),
                            ]
                        })
                }
            }
        }
    }

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status", abstract: "Show when each primary image is copied next.")
        @OptionGroup var target: Target
        @OptionGroup var clientOptions: ClientOptions

        private struct Row: Report {
            /// In UTC. A time in the past means that the last copy has not arrived yet.
            var scheduleTime: String
            var image: String
        }

        func run() async throws {
            try await clientOptions.rbd { cluster in
                let rows = try await target.find(in: cluster, isAlone: false) { mirror, _, name in
                    var rows: [Row] = []
                    for image in try await mirror.mirroredImages()
                    where image.mirror.role == .primary && [nil, image.info.name].contains(name) {
                        let last = UInt64((image.rounds.last?.created ?? Images.systemTime()).seconds)
                        let next = try await mirror.directory.schedules(applyingTo: image.info.id).map {
                            $0.next(after: last)
                        }.min()
                        rows.append(Row(scheduleTime: MirrorImageReport.time(next ?? 0), image: image.label))
                    }
                    return rows
                }
                clientOptions.output.show(rows, as: XMLNames("images", "image")) { rows in
                    Layout.table(
                        [("SCHEDULE TIME", .left), ("IMAGE", .left)], rows.map { [$0.scheduleTime, $0.image] })
                }
            }
        }
    }
}
