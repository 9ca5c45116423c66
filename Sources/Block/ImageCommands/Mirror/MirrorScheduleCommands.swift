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
        commandName: "snapshot", abstract: "Choose how often images are copied.",
        subcommands: [MirrorScheduleCommand.self])
}

/// `nacre rbd mirror snapshot schedule …`.
struct MirrorScheduleCommand: ScheduleCommand {
    static let configuration = CommandConfiguration(
        commandName: "schedule", abstract: "Schedules of the snapshots that the other site copies.",
        discussion: """
            The schedules of an image apply, or else those of its namespace, or those of its pool. Without any, images \
            are copied every five minutes. Each site has its own schedules, for the images whose primary it is.
            """, subcommands: subcommands)

    struct Add: AddScheduleCommand {
        static let abstract = "Copy images at these times."
        @Argument(help: .scheduleInterval) var interval: String
        @Argument(help: "A time of day at which one of the copies begins, as in 14:00 (UTC) or 14:00:00-05:00.")
        var startTime: String?
        @OptionGroup var target: ImageScheduleSelector
        @OptionGroup var clientOptions: ClientOptions

        func request() throws -> (Schedule, ScheduleTarget) { try (schedule, target.requiredScope) }

        func run(_ request: (Schedule, ScheduleTarget), in cluster: Cluster) async throws {
            let (schedule, scope) = request
            try await cluster.changeMirrorSchedules(of: scope) { if !$0.contains(schedule) { $0.append(schedule) } }
        }
    }

    struct Remove: RemoveScheduleCommand {
        static let abstract = "Remove a schedule, or all."
        @Argument(help: .intervalToRemove) var interval: String?
        @Argument(help: "Its time of day.") var startTime: String?
        @OptionGroup var target: ImageScheduleSelector
        @OptionGroup var clientOptions: ClientOptions

        func request() throws -> (Schedule?, ScheduleTarget) {
            try (interval.map { try Schedule(typed: $0, startTime) }, target.requiredScope)
        }

        func run(_ request: (Schedule?, ScheduleTarget), in cluster: Cluster) async throws {
            let (schedule, scope) = request
            try await cluster.changeMirrorSchedules(of: scope) { all throws(RBDError) in
                guard all.contains(where: { schedule == nil || $0 == schedule }) else {
                    throw RBDError(
                        errno: ENOENT, "'\(scope)' has no such schedule of its own: see 'mirror snapshot schedule ls'")
                }
                all.removeAll { schedule == nil || $0 == schedule }
            }
        }
    }

    struct List: ListSchedulesCommand {
        @OptionGroup var target: ImageScheduleSelector
        @Flag(name: [.customShort("R"), .long], help: "Also show those of the namespaces and images in it.")
        var recursive = false
        @OptionGroup var clientOptions: ClientOptions

        func run(_ scope: ScheduleTarget?, in cluster: Cluster) async throws {
            let isRecursive = recursive || scope == nil
            let rows = try await cluster.findMirrored(in: scope, isAlone: !isRecursive) { mirror, poolSpec, image in
                var rows: [ScheduleListRow] = []
                for (id, schedules) in try await mirror.directory.schedules() {
                    let name = id.isEmpty ? nil : try await mirror.store.name(of: id)
                    guard id.isEmpty == (name == nil), name == image || isRecursive && image == nil else { continue }
                    rows.append(ScheduleListRow(poolSpec, image: name ?? "-", schedules))
                }
                return rows.sorted { $0.image ?? "" < $1.image ?? "" }
            }
            if isRecursive {
                return showTable(rows, titles: ["POOL", "NAMESPACE", "IMAGE", "SCHEDULE"], cells: \.cells)
            }
            clientOptions.output.show(rows.flatMap(\.items), as: .schedules) { $0.map(\.text).joined(separator: ", ") }
        }
    }

    struct Status: ScheduleStatusCommand {
        static let abstract = "Show when each primary image is copied next."
        @OptionGroup var target: ImageScheduleSelector
        @OptionGroup var clientOptions: ClientOptions

        private struct Row: Report {
            /// In UTC. A time in the past means that the last copy has not arrived yet.
            var scheduleTime: String
            var image: String
        }

        func run(_ scope: ScheduleTarget?, in cluster: Cluster) async throws {
            let rows = try await cluster.findMirrored(in: scope, isAlone: false) { mirror, _, name in
                var rows: [Row] = []
                for image in try await mirror.mirroredImages()
                where image.mirror.role == .primary && [nil, image.info.name].contains(name) {
                    let last = UInt64((image.rounds.last?.created ?? Images.systemTime()).seconds)
                    let next = try await mirror.directory.schedules(applyingTo: image.info.id).map {
                        $0.next(after: last)
                    }.min()
                    rows.append(Row(scheduleTime: MirrorImageReport.formatTime(next ?? 0), image: image.label))
                }
                return rows
            }
            showTable(rows, as: XMLNames("images", "image"), titles: ["SCHEDULE TIME", "IMAGE"]) {
                [$0.scheduleTime, $0.image]
            }
        }
    }
}

extension Cluster {
    fileprivate func changeMirrorSchedules(
        of scope: ScheduleTarget, _ body: (inout [Schedule]) throws(RBDError) -> Void
    ) async throws {
        try await withMirror(in: scope.poolSpec) { mirror in
            try await mirror.requireMode()
            var id = ""
            if case .image(let name) = scope.subject { id = try await MirroredImage(name, in: mirror.store).info.id }
            try await mirror.directory.changeSchedules(of: id) { all throws(RBDError) in try body(&all) }
        }
    }

    /// Calls `body` for each mirrored pool or namespace in the scope, and joins the results.
    fileprivate func findMirrored<Found>(
        in scope: ScheduleTarget?, isAlone: Bool, _ body: (PoolMirror, PoolSpec, Name?) async throws -> [Found]
    ) async throws -> [Found] {
        let image: Name? = if case .image(let name)? = scope?.subject { name } else { nil }
        let poolSpecs = try await collectPerNamespace(in: scope?.poolSpec, isAlone: isAlone || image != nil) { images in
            try await MirrorDirectory(images.store).mode().map { [$0] } ?? []
        }
        var found: [Found] = []
        for (poolSpec, modes) in poolSpecs where !modes.isEmpty {
            found += try await withMirror(in: poolSpec) { mirror in
                if let image { _ = try await MirroredImage(image, in: mirror.store) }
                return try await body(mirror, poolSpec, image)
            }
        }
        return found
    }
}
