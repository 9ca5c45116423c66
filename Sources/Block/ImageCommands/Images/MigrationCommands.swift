import ArgumentParser
import CommandSupport
import Glibc
import RADOS
import RBD
import Wire

extension RBDCommand {
    struct Migration: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "migration", abstract: "Move an image to another pool or layout while it is in use.",
            discussion: """
                First 'prepare'; from then on, both names can be used. Then 'execute', which copies the data, and \
                'commit' or 'abort'. Clients that have the image open continue throughout.
                """,
            subcommands: [Prepare.self, Execute.self, Commit.self, Abort.self])

        struct Prepare: AsyncParsableCommand, TargetArguments {
            static let configuration = CommandConfiguration(
                commandName: "prepare", abstract: "Create the new image to which another one will be moved.")
            @OptionGroup var source: ImageOptionsGroup
            @Argument(
                help: ArgumentHelp(
                    "The new image, as [pool/]image. Default: the same name, to change only the layout.",
                    valueName: "dest-image-spec"))
            var target: String?
            @OptionGroup var destination: DestinationOptions
            @OptionGroup var layout: LayoutOptions
            @OptionGroup var planOptions: PlanOptions
            @OptionGroup var clientOptions: ClientOptions
            private var specs: (old: ImageSpec, new: ImageSpec?) {
                get throws(CommandError) {
                    // If options name the source image, the first positional argument is the target.
                    let isNamed = source.location.image != nil && target == nil
                    let (argument, location) = (isNamed ? source.spec : target, source.location)
                    let spec = try ImageSpec(
                        spec: isNamed ? nil : source.spec, pool: location.pool, namespace: location.namespace,
                        image: location.image)
                    guard spec.snapshot == nil else {
                        throw CommandError(errno: EINVAL, "'\(spec)' names a snapshot: whole images are moved")
                    }
                    let hasTarget = argument != nil || destination.dest != nil
                    return (spec, hasTarget ? try destination.imageSpec(argument) : nil)
                }
            }
            var targets: [String] {
                get throws { [try specs.old.description, try (specs.new ?? specs.old).description] }
            }
            func run() async throws {
                let (spec, target) = try specs
                let request = try layout.layout
                try await clientOptions.rbd { cluster in
                    let images = try await cluster.images(in: spec.place)
                    let info = try await images.info(spec.image)
                    let options = try request.options(like: info.header.layout)
                    let destination = try await cluster.images(in: target?.place ?? spec.place)
                    let planner = ImagePlanner("rbd migration prepare", images, of: cluster)
                    let plan = try await planner.plan(preparingMigrationOf: info)
                    try await planOptions.carryOut(plan, by: planner, output: clientOptions.output) {
                        try await cluster.migrator(spec.place).prepare(
                            spec.image, to: target == spec ? nil : target?.image, in: destination, options: options)
                    }
                    if !planOptions.dryRun,
                        let clients = try? await cluster.clientsCutOff(byMigrationOf: spec.image, in: images)
                    {
                        Notice.printMessage(
                            "the commit would cut off \(clients): give it access to the new place first")
                    }
                }
            }
        }

        struct Execute: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "execute",
                abstract: "Copy the data to the new image. Repeat it to copy what has changed since.")
            @OptionGroup var target: ImageOptionsGroup
            @OptionGroup var progress: ProgressOptions
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws {
                let spec = try target.imageSpec
                try await clientOptions.rbd { cluster in
                    try await progress.runInterruptible("Image migration") {
                        try await cluster.migrator(spec.place).execute(spec.image, progress: $0)
                    }
                }
            }
        }

        struct Commit: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "commit", abstract: "Switch all clients to the new image, and remove the old one.")
            @OptionGroup var target: ImageOptionsGroup
            @Flag(help: "Also if that cuts off clients whose keys do not allow the new place.") var force = false
            @OptionGroup var progress: ProgressOptions
            @OptionGroup var planOptions: PlanOptions
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws {
                let spec = try target.imageSpec
                try await clientOptions.rbd { cluster in
                    try await cluster.commitMigration(
                        of: spec, isForced: force, progress, planOptions, clientOptions.output)
                }
            }
        }

        struct Abort: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "abort", abstract: "Remove the new image. The old one stays unchanged.")
            @OptionGroup var target: ImageOptionsGroup
            @OptionGroup var progress: ProgressOptions
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws {
                let spec = try target.imageSpec
                try await clientOptions.rbd { cluster in
                    try await progress.runInterruptible("Abort image migration") {
                        try await cluster.migrator(spec.place).abort(spec.image, progress: $0)
                    }
                }
            }
        }
    }
}

extension Cluster {
    /// Migrates images out of a pool or namespace.
    func migrator(_ location: PoolSpec) async throws -> ImageMover { ImageMover(in: try await existingPool(location)) }

    /// Throws EPERM if the commit would cut clients off. With `isForced`, it only names them.
    func commitMigration(
        of spec: ImageSpec, isForced: Bool, _ progress: ProgressOptions, _ planOptions: PlanOptions, _ output: Output
    ) async throws {
        let planner = try await ImagePlanner("rbd migration commit", in: spec.place, of: self)
        let clients = try await clientsCutOff(byMigrationOf: spec.image, in: planner.images)
        if let clients, !isForced {
            throw CommandError(
                errno: EPERM,
                "the commit of '\(spec)' would cut off \(clients): give it access to the new place, or add --force")
        }
        let plan = await planner.plan(committingMigrationOf: spec.image, cuttingOff: clients)
        try await planOptions.carryOut(plan, by: planner, output: output) {
            if let clients { Notice.printMessage("this cuts off \(clients)") }
            try await progress.runInterruptible("Commit image migration") {
                try await self.migrator(spec.place).commit(spec.image, progress: $0)
            }
        }
    }
}

/// The migration of an image, in the output of `rbd status`.
struct MigrationReport: Codable {
    var sourcePoolName: Name
    /// Empty for the default namespace.
    var sourcePoolNamespace: Name
    var sourceImageName: Name
    var sourceImageId: String
    var destPoolName: Name
    var destPoolNamespace: Name
    var destImageName: Name
    var destImageId: String
    /// `prepared`, `executing`, `executed`, `aborting`, or `moved` when only the removal of the old image remains.
    var state: String

    /// Nil for an image that is not being migrated.
    init?(of info: ImageInfo, in images: Images) async throws {
        guard let move = info.header.move else { return nil }
        let own = (location: try await images.location(of: info), id: info.id)
        let other = (location: try await images.location(of: move.other), id: move.other.id)
        let (source, destination) = move.isOld ? (own, other) : (other, own)
        (sourcePoolName, sourcePoolNamespace) = (source.location.place.pool, source.location.place.namespace)
        (sourceImageName, sourceImageId) = (source.location.name ?? Name(source.id), source.id)
        (destPoolName, destPoolNamespace) = (destination.location.place.pool, destination.location.place.namespace)
        (destImageName, destImageId) = (destination.location.name ?? Name(destination.id), destination.id)
        // The source image has the authoritative state. If it no longer exists, the state is `moved`.
        state = "\(move.isOld ? move.state : try await images.state(ofMoveFrom: move.other))"
    }

    var text: String {
        func spec(_ pool: Name, _ namespace: Name, _ image: Name, _ id: String) -> String {
            "\(PoolSpec(pool: pool, namespace: namespace))/\(image) (\(id))"
        }
        return "Migration:\n"
            + "\tsource: \(spec(sourcePoolName, sourcePoolNamespace, sourceImageName, sourceImageId))\n"
            + "\tdestination: \(spec(destPoolName, destPoolNamespace, destImageName, destImageId))\n"
            + "\tstate: \(state)\n"
    }
}
