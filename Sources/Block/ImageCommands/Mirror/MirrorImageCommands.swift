import ArgumentParser
import CommandSupport
import Glibc
import ImageMirroring
import RADOS
import RBD
import Reports
import Wire

/// `nacre rbd mirror image …`.
struct MirrorImageCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "image", abstract: "Mirror an image, and change which site is its primary.",
        subcommands: [
            Enable.self, Disable.self, Status.self, Snapshot.self, Demote.self, Promote.self, Resync.self, Export.self,
            Import.self,
        ])

    struct Enable: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "enable", abstract: "Start mirroring an image. The mode 'snapshot' may follow its name.")
        @OptionGroup var arguments: ImageArguments
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let (spec, modes) = try arguments.split([], orMore: true)
            guard modes.isEmpty || modes == ["snapshot"] else {
                throw CommandError(
                    errno: modes == ["journal"] ? EOPNOTSUPP : EINVAL,
                    "there is no mode '\(ImageSpec.displayName(modes.joined(separator: " ")))': give 'snapshot', or leave it out"
                )
            }
            try await clientOptions.runMirrorCommand(in: spec.place) { try await $0.enable(spec.image) }
            clientOptions.output.show(line: "Mirroring enabled")
        }
    }

    struct Disable: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "disable", abstract: "Stop mirroring an image. The other site moves its copy to the trash.")
        @OptionGroup var target: ImageOptionsGroup
        @Flag(help: "Also if this is not the primary. A copy becomes an ordinary image, in its last complete state.")
        var force = false
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let spec = try target.imageSpec
            try await clientOptions.rbd { cluster in
                try await cluster.withMirror(in: spec.place) { mirror in
                    let planner = ImagePlanner("rbd mirror image disable", Images(mirror.store), of: cluster)
                    let info = try await mirror.store.info(spec.image), image = MirroredImage(info, in: mirror.store)
                    if let image, !force { try await mirror.requireMayDisable(image) }
                    let link = image.map {
                        Plan.Item(
                            "mirror", id: "\($0.mirror.globalID)", name: planner.label(info.name),
                            "a new one copies all data again")
                    }
                    let copy = ["The copy returns to its last complete state, and becomes an ordinary image."]
                    let plan = Plan(
                        planner.command, targets: [planner.item(info)], losses: link.map { [$0] } ?? [],
                        stops: image?.mirror.isCopy == true ? copy : planner.mirror(of: info))
                    try await planOptions.carryOut(plan, by: planner, output: clientOptions.output) {
                        try await mirror.pinned(to: info).disable(spec.image, isForced: force)
                        clientOptions.output.show(line: "Mirroring disabled")
                    }
                }
            }
        }
    }

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status", abstract: "Show an image's state at both sites.")
        @OptionGroup var target: ImageOptionsGroup
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let spec = try target.imageSpec
            try await clientOptions.runMirrorCommand(in: spec.place) { mirror in
                let statuses = try await mirror.statuses(of: [try await MirroredImage(spec.image, in: mirror.store)])
                let report = MirrorImageReport(statuses[0], peer: try await mirror.network.link(.voters)?.peer)
                clientOptions.output.show(report, as: XMLNames("image"), plain: \.text)
            }
        }
    }

    struct Snapshot: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "snapshot",
            abstract: "Send an image's present state to the other site, without waiting for its schedule.")
        @OptionGroup var target: ImageOptionsGroup
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let spec = try target.imageSpec
            try await clientOptions.runMirrorCommand(in: spec.place) { mirror in
                clientOptions.output.show(line: "Snapshot ID: \(try await mirror.snapshot(spec.image).id)")
            }
        }
    }

    struct Demote: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "demote",
            abstract: "End all writes to an image, so that the other site can be promoted without loss.")
        @OptionGroup var target: ImageOptionsGroup
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let spec = try target.imageSpec
            try await clientOptions.runMirrorCommand(in: spec.place) { try await $0.demote(spec.image) }
            clientOptions.output.show(line: "Image demoted to non-primary")
        }
    }

    struct Promote: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "promote", abstract: "Make this site the primary of an image.",
            discussion: "With --force, the other images of its group are promoted too, all in the state of one moment.")
        @OptionGroup var target: ImageOptionsGroup
        @OptionGroup var promotion: PromotionOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let spec = try target.imageSpec
            try await clientOptions.rbd { cluster in
                try await cluster.withMirror(in: spec.place) { mirror in
                    let planner = ImagePlanner("rbd mirror image promote", Images(mirror.store), of: cluster)
                    let image = try await MirroredImage(spec.image, in: mirror.store)
                    let plan = promotion.plan(
                        planner.command, of: planner.item(image.info),
                        losing: try await promotion.losses(of: [image], of: mirror, planner))
                    try await promotion.planOptions.carryOut(plan, by: planner, output: clientOptions.output) {
                        if let failure = try await promotion.promote([image], of: mirror).first { throw failure }
                        clientOptions.output.show(line: "Image promoted to primary")
                    }
                }
            }
        }
    }

    struct Resync: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "resync",
            abstract: "Make an image a copy of the other site's again, after that was promoted by force.",
            discussion: "What only this site has written is kept as a snapshot. Only the difference is copied.")
        @OptionGroup var target: ImageOptionsGroup
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let spec = try target.imageSpec
            try await clientOptions.runMirrorCommand(in: spec.place) { mirror in
                let result = try await mirror.resync(spec.image)
                clientOptions.output.show(line: result.text(about: spec.description))
                if result != .trashed { clientOptions.output.show(line: "Flagged image for resync from primary") }
            }
        }
    }

    struct Export: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "export", abstract: "Write an image's first copy to a file, to carry it to the other site.")
        @OptionGroup var arguments: ImageArguments
        @OptionGroup var progress: ProgressOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let (spec, paths) = try arguments.split(["file"])
            try await clientOptions.rbd { cluster in
                try await progress.runInterruptible("Exporting seed") { report in
                    let file = try OutputFile(paths[0])
                    try await cluster.withMirror(in: spec.place) { mirror in
                        try await mirror.exportSeed(spec.image, progress: report) { bytes throws(RBDError) in
                            do throws(CommandError) { try file.write(bytes) } catch {
                                throw RBDError(errno: error.errno, error.description)
                            }
                        }
                    }
                    try file.complete()
                }
            }
        }
    }

    struct Import: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "import", abstract: "Take an image's first copy from a file of 'export', instead of the link.")
        @OptionGroup var arguments: PoolArguments
        @OptionGroup var progress: ProgressOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let (location, paths) = try arguments.split(["file"])
            try await clientOptions.rbd { cluster in
                try await progress.runInterruptible("Importing seed") { report in
                    let file = try InputFile(paths[0])
                    var done: UInt64 = 0
                    _ = try await cluster.withMirror(in: location) { mirror in
                        try await mirror.importSeed { () throws(RBDError) in
                            let piece: Bytes?
                            do throws(CommandError) { piece = try file.next() } catch {
                                throw RBDError(errno: error.errno, error.description)
                            }
                            done += UInt64(piece?.count ?? 0)
                            if let size = file.size { report?(done, size + 1) }
                            return piece
                        }
                    }
                }
            }
        }
    }
}

extension PoolMirror.ResyncResult {
    /// A message that says where the resync has preserved this site's data. Empty if no data existed only at this site.
    func text(about label: String) -> String {
        switch self {
        case .follows(let kept): kept.map { "What only this site had is kept as \(label)@\($0)" } ?? ""
        case .trashed: "The other site has removed \(label), so it is in the trash now"
        }
    }
}
