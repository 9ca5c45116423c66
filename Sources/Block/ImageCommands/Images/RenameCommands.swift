import ArgumentParser
import CommandSupport
import Glibc
import RBD
import Wire

/// An item and its new name, each as a spec or as options.
struct RenamingOptions: ParsableArguments {
    @Argument(
        help: ArgumentHelp(
            "The present name and the new one, each as [pool/]image or [pool/]image@snap.", valueName: "spec"))
    var words: [String] = []
    @OptionGroup var location: PoolAndImageOptions
    @OptionGroup var destination: DestinationOptions

    /// Throws EINVAL if the new name is in another pool or namespace.
    static func requireSameLocation(_ spec: ImageSpec, to other: ImageSpec) throws(CommandError) {
        guard spec.place == other.place else {
            throw CommandError(
                errno: EINVAL,
                "mv/rename across pools is not supported: '\(spec)' is in \(spec.place), '\(other)' would not be")
        }
    }

    /// The current spec, and the remaining positional arguments.
    func currentSpec(snapshot: Name? = nil) throws(CommandError) -> (ImageSpec, ArraySlice<String>) {
        var arguments = words[...]
        let spec = try ImageSpec(
            spec: location.image == nil ? arguments.popFirst() : nil, pool: location.pool,
            namespace: location.namespace,
            image: location.image, snapshot: snapshot)
        return (spec, arguments)
    }
}

extension RBDCommand {
    struct Rename: AsyncParsableCommand, TargetArguments {
        static let configuration = CommandConfiguration(
            commandName: "rename", abstract: "Give an image another name; it may be in use.", aliases: ["mv"])
        @OptionGroup var names: RenamingOptions
        @OptionGroup var clientOptions: ClientOptions

        private var specs: (old: ImageSpec, new: ImageSpec) {
            get throws(CommandError) {
                let (spec, arguments) = try names.currentSpec()
                let destination = names.destination
                let missing = destination.dest == nil ? ["new name"] : []
                let other = try destination.spec(
                    try ImageArguments.requireArgumentCount(arguments, missing).first, from: spec)
                guard spec.snapshot == nil, other.snapshot == nil else {
                    throw CommandError(errno: EINVAL, "a snapshot is named: give images, or see `rbd snap rename`")
                }
                return (spec, other)
            }
        }
        var targets: [String] { get throws { [try specs.old.description, try specs.new.description] } }

        func run() async throws {
            let (spec, other) = try specs
            try RenamingOptions.requireSameLocation(spec, to: other)
            try await clientOptions.images(in: spec.place) { try await $0.rename(spec.image, to: other.image) }
        }
    }
}

extension SnapshotCommand {
    struct Rename: AsyncParsableCommand, TargetArguments {
        static let configuration = CommandConfiguration(
            commandName: "rename", abstract: "Give a snapshot another name.")
        @OptionGroup var names: RenamingOptions
        @Option(help: "The snapshot's name.") var snap: Name?
        @Option(help: "The snapshot's new name.") var destSnap: Name?
        @OptionGroup var clientOptions: ClientOptions

        private var specs: (old: ImageSpec, new: ImageSpec) {
            get throws(CommandError) {
                let (spec, arguments) = try names.currentSpec(snapshot: snap)
                let destination = names.destination
                // Without another spec, this is a new name within the same image.
                let isSpec = destination.dest == nil && (destSnap == nil || !arguments.isEmpty)
                let argument = try ImageArguments.requireArgumentCount(arguments, isSpec ? ["new name"] : []).first
                let same = argument == nil && destination.dest == nil ? spec.image.text : nil
                return (spec, try destination.spec(argument ?? same, from: spec, snapshot: destSnap))
            }
        }
        var targets: [String] { get throws { [try specs.old.description, try specs.new.description] } }

        func run() async throws {
            let (spec, other) = try specs
            guard let old = spec.snapshot, let new = other.snapshot else {
                throw CommandError(errno: EINVAL, "a snapshot is not named: give [pool/]image@snap twice")
            }
            try RenamingOptions.requireSameLocation(spec, to: other)
            guard spec.image == other.image else {
                throw CommandError(
                    errno: EINVAL, "a snapshot stays with its image: '\(other)' must be a snapshot of '\(spec.image)'")
            }
            try await clientOptions.images(in: spec.place) { try await $0.renameSnapshot(old, of: spec.image, to: new) }
        }
    }

    struct Limit: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "limit", abstract: "Limit how many snapshots an image may have.",
            subcommands: [Set.self, Clear.self])

        struct Set: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "set", abstract: "Limit how many snapshots an image may have.")
            @OptionGroup var target: ImageOptionsGroup
            @Option(help: "How many.") var limit: UInt64
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws {
                let spec = try target.imageSpec
                try await clientOptions.images(in: spec.place) {
                    try await $0.limitSnapshots(of: spec.image, to: limit)
                }
            }
        }

        struct Clear: AsyncParsableCommand {
            static let configuration = CommandConfiguration(commandName: "clear", abstract: "Remove the limit.")
            @OptionGroup var target: ImageOptionsGroup
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws {
                let spec = try target.imageSpec
                try await clientOptions.images(in: spec.place) { try await $0.limitSnapshots(of: spec.image, to: nil) }
            }
        }
    }
}
