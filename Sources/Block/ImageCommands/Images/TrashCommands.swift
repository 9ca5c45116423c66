import ArgumentParser
import CommandSupport
import Glibc
import RADOS
import RBD
import Reports
import Wire

struct TrashCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "trash", abstract: "Move images to the trash, and restore or remove them.",
        discussion: "An image in the trash is named by its id, [pool/[namespace/]]id, which `trash ls` shows.",
        subcommands: [Move.self, List.self, Remove.self, Restore.self, Purge.self, PurgeScheduleCommand.self])

    struct Move: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "mv", abstract: "Move an image to the trash.", aliases: ["move"])
        @OptionGroup var target: ImageOptionsGroup
        @Option(help: "When it expires, in a form that `date -d` accepts. Default: now.") var expiresAt = "now"
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let spec = try target.imageSpec
            let now = DateExpression.now
            let expiry = try DateExpression.parse(expiresAt, for: "--expires-at")
            guard expiry >= now else {
                throw CommandError(errno: EINVAL, "--expires-at '\(expiresAt)' is in the past: give a later time")
            }
            try await clientOptions.rbd { cluster in
                let planner = try await ImagePlanner("rbd trash mv", in: spec.place, of: cluster)
                let info = try await planner.preview.moveToTrash(of: spec.image)
                let plan = try await planner.plan(movingToTrash: info, keptUntil: expiry)
                try await planOptions.carryOut(plan, by: planner, output: clientOptions.output) {
                    try await planner.images.pinned(to: info).moveToTrash(spec.image, keptUntil: expiry)
                }
            }
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ls", abstract: "Show the images in the trash.", aliases: ["list"])
        @OptionGroup var location: PoolSpecOptions
        @Flag(name: .shortAndLong, help: "For scripts written for Ceph: all are always shown.") var all = false
        @Flag(name: .shortAndLong, help: "Show a table.") var long = false
        @OptionGroup var clientOptions: ClientOptions

        private struct Row: Report {
            var id: String
            /// The image's name before it was moved to the trash.
            var name: Name
            /// The user or program that moved the image to the trash.
            var source: String?
            /// When the image was moved to the trash.
            var deletedAt: String?
            /// When the deferment period ends or ended.
            var status: String?

            init(_ id: String, _ entry: TrashEntry, now: Timestamp?) {
                (self.id, name) = (id, entry.name)
                guard let now else { return }
                source = entry.isKeptForDependents ? "USER_PARENT" : "USER"
                deletedAt = TextFormat.localTime(entry.deleted)
                status =
                    (entry.keptUntil <= now ? "expired at " : "protected until ")
                    + TextFormat.localTime(entry.keptUntil)
                if entry.isKeptForDependents { status = "kept for its snapshots and clones" }
                if entry.isFinal { status = "kept for its snapshots and clones; cannot be restored" }
            }
        }

        func run() async throws {
            let location = try location.spec
            try await clientOptions.images(in: location) { images in
                let now = Images.systemTime()
                let rows = try await images.trash().map { Row($0.id, $0.entry, now: long ? now : nil) }
                clientOptions.output.show(rows, as: XMLNames("trash", "image")) { rows in
                    guard long else { return rows.map { "\($0.id) \($0.name)\n" }.joined() }
                    return TextFormat.table(
                        ["ID", "NAME", "SOURCE", "DELETED_AT", "STATUS", "PARENT"].map { ($0, .left) },
                        rows.map { [$0.id, $0.name.text, $0.source ?? "", $0.deletedAt ?? "", $0.status ?? "", ""] })
                }
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "Remove an image in the trash for good.", aliases: ["remove"])
        @OptionGroup var target: TrashedOptions
        @OptionGroup var progress: ProgressOptions
        @Flag(help: "Also remove an image whose time has not expired.") var force = false
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let id = try target.id
            try await clientOptions.rbd {
                try await $0.removeFromTrash(id, isForced: force, progress, planOptions, clientOptions.output)
            }
        }
    }

    struct Restore: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "restore", abstract: "Take an image out of the trash.")
        @OptionGroup var target: TrashedOptions
        @Option(help: "Its new name. Default: the one that it had.") var image: Name?
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let id = try target.id
            try await clientOptions.images(in: id.poolSpec) { try await $0.restore(id.id, as: image) }
        }
    }

    struct Purge: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "purge", abstract: "Remove the images whose time in the trash has expired.")
        @OptionGroup var location: PoolSpecOptions
        @OptionGroup var progress: ProgressOptions
        @Option(help: "Remove images that expire before this time, in a form that `date -d` accepts. Default: now.")
        var expiredBefore: String?
        @Option(
            help: """
                Ignore these times, and remove images until the pool is no fuller than this, from 0 to 1, beginning \
                with those that expire first.
                """)
        var threshold: Double?
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions

        /// Continues after a failure, and finally reports the images that could not be removed.
        func run() async throws {
            let location = try location.spec
            if let threshold {
                guard expiredBefore == nil else {
                    throw CommandError(errno: EINVAL, "--threshold and --expired-before conflict: give only one")
                }
                guard (0...1).contains(threshold) else {
                    throw CommandError(errno: EINVAL, "--threshold is \(threshold): give a share from 0 to 1")
                }
            }
            let time = try DateExpression.parse(expiredBefore ?? "now", for: "--expired-before")
            try await clientOptions.rbd { cluster in
                let planner = try await ImagePlanner("rbd trash purge", in: location, of: cluster)
                let images = planner.images
                let selected =
                    if let threshold {
                        try await Self.imagesOverThreshold(images, location.pool, threshold, cluster)
                    } else {
                        try await images.trash().filter { $0.entry.keptUntil <= time }
                    }
                let (removals, refusals) = await planner.preview.purge(of: selected)
                let plan = try await planner.plan(purging: removals, leaving: refusals)
                // Deleted parents that stay still lose the data that nobody can read.
                let ids = Set(removals.map(\.id))
                let planned = selected.filter { ids.contains($0.id) || $0.entry.isKeptForDependents }
                try await planOptions.carryOut(plan, by: planner, output: clientOptions.output) {
                    try await progress.run("Removing images") { report in
                        let failures = await images.purge(planned, progress: report) + refusals
                        guard let first = failures.first else { return }
                        throw CommandError(errno: first.errno, failures.map(\.description).joined(separator: "; "))
                    }
                }
            }
        }

        /// The trashed images whose removal would reduce the pool's usage to this fraction of its capacity.
        private static func imagesOverThreshold(
            _ images: Images, _ pool: Name, _ share: Double, _ cluster: Cluster
        ) async throws -> [(id: String, entry: TrashEntry)] {
            let reply = try await cluster.command(["df"], timeout: ClusterConnection.commandTime)
            guard reply.errno == 0 else { throw CommandError(errno: reply.errno, reply.message) }
            let report = try SpaceReport(json: reply.output)
            guard let stats = report.pools.first(where: { $0.name == pool })?.stats, stats.percentUsed > share else {
                return []
            }
            var left = Double(stats.stored) * (1 - share / stats.percentUsed)
            var selected: [(id: String, entry: TrashEntry)] = []
            for image in try await images.trash().sorted(by: { $0.entry.keptUntil < $1.entry.keptUntil }) where left > 0
            {
                let header = try await images.trashedHeader(image.id)
                // Data in another pool does not free space in this one.
                guard header?.dataPool == nil else { continue }
                selected.append(image)
                guard let header else { continue }
                let info = ImageInfo(name: image.entry.name, id: image.id, header: header)
                left -= try await images.usage(of: info, at: [nil]).reduce(0) { $0 + Double($1.used) }
            }
            return selected
        }
    }
}

extension Cluster {
    func removeFromTrash(
        _ image: TrashedImage, isForced: Bool, _ progress: ProgressOptions, _ planOptions: PlanOptions, _ output: Output
    ) async throws {
        let planner = try await ImagePlanner("rbd trash rm", in: image.poolSpec, of: self)
        let removal = try await planner.preview.removal(
            fromTrash: image.id, try await planner.images.trashEntry(image.id), isForced: isForced)
        try await planOptions.carryOut(try await planner.plan(removal), by: planner, output: output) {
            try await progress.run("Removing image") {
                try await planner.images.removeFromTrash(image.id, isForced: isForced, progress: $0)
            }
        }
    }
}

/// The image in the trash that a command operates on, as a spec or as options.
struct TrashedOptions: ParsableArguments, TargetArguments {
    @Argument(help: ArgumentHelp("The image's id, as [pool/]id.", valueName: "image-id")) var word: String?
    @Option(name: .shortAndLong, help: "The pool's name.") var pool: Name?
    @Option(help: "The namespace's name.") var namespace: Name?
    @Option(help: "The image's id.") var imageId: String?

    var id: TrashedImage {
        get throws(CommandError) { try TrashedImage(spec: word, pool: pool, namespace: namespace, id: imageId) }
    }
    var targets: [String] { get throws { [try id.description] } }
}
