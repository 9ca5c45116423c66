import ArgumentParser
import CommandSupport
import RADOS
import RBD
import Wire

/// The source and the destination of a copy.
struct CopyOptions: ParsableArguments, TargetArguments {
    @OptionGroup var source: SnapshotOptionsGroup
    @Argument(help: ArgumentHelp("The new image, as [pool/]image.", valueName: "dest-image-spec")) var target: String?
    @OptionGroup var destination: DestinationOptions
    @OptionGroup var layout: LayoutOptions
    @OptionGroup var progress: ProgressOptions
    @OptionGroup var clientOptions: ClientOptions

    private var specs: (old: ImageSpec, new: ImageSpec) {
        get throws(CommandError) {
            let (spec, argument) = try source.specAndArgument(target)
            return (spec, try destination.imageSpec(argument))
        }
    }
    var targets: [String] { get throws { [try specs.old.description, try specs.new.description] } }

    /// Copies the image, or a snapshot of it. With `withSnapshots`, also copies all snapshots up to this one. The new
    /// image appears only when it is complete.
    func copy(withSnapshots: Bool, grain: Int) async throws {
        let (spec, target) = try specs
        let request = try layout.layout
        let isNamed = spec.snapshot != nil
        try await clientOptions.rbd { cluster in
            try await progress.runInterruptible(withSnapshots ? "Image deep copy" : "Image copy") { report in
                let pool = try await cluster.existingPool(target.place)
                try await cluster.withConsistentView(spec) { spec, source in
                    var history = try await ImageHistory(
                        of: spec.image, at: spec.snapshot, in: source, withSnapshots: withSnapshots)
                    // Later changes can then be exported relative to this snapshot.
                    history.namesEnd = withSnapshots && isNamed
                    var options = try request.options(like: history.info.header.layout)
                    options.inheritSharing(from: history.info.header)
                    let metadata = try await Images(pool: source).pinned(to: history.info).metadata(of: spec.image)
                    try await ImageImport.createAndFillImage(target.image, pool, history.info.header.size, options) {
                        creator in
                        try await ImageImport.withImporter(
                            DiffImporter(target.image, in: pool, as: creator.actor, isNew: true, grain: grain)
                        ) { [history] importer in try await history.read(report) { try await importer.take($0) } }
                        try await Images(creator).setMetadata(metadata, of: target.image)
                    }
                }
            }
        }
    }
}

extension RBDCommand {
    struct Copy: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "cp", abstract: "Copy an image, or a snapshot of it, to a new image.",
            discussion: "The new image appears when it is complete. Holes take no space in it either.",
            aliases: ["copy"])
        @OptionGroup var options: CopyOptions
        @OptionGroup var sparse: SparseOptions
        func run() async throws { try await options.copy(withSnapshots: false, grain: try sparse.grain) }
    }

    struct Deep: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "deep", abstract: "Copy images with their snapshots.", subcommands: [Copy.self])

        struct Copy: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "cp", abstract: "Copy an image with all its snapshots.", aliases: ["copy"])
            @OptionGroup var options: CopyOptions
            @Flag(help: "For scripts written for Ceph: the new image has no parent anyway.") var flatten = false
            func run() async throws { try await options.copy(withSnapshots: true, grain: ImageLimits.sparseBlock) }
        }
    }

    struct Sparsify: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "sparsify", abstract: "Free the space of blocks that contain only zeros.",
            discussion: "The image can be in use in the meantime.")
        @OptionGroup var target: ImageOptionsGroup
        @OptionGroup var sparse: SparseOptions
        @OptionGroup var progress: ProgressOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let (spec, grain) = (try target.imageSpec, try sparse.grain)
            try await clientOptions.rbd { cluster in
                try await progress.run("Image sparsify") {
                    try await cluster.images(in: spec.place).sparsify(spec.image, grain: grain, progress: $0)
                }
            }
        }
    }
}
