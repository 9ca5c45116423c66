import ArgumentParser
import CommandSupport
import Glibc
import ImageMirroring
import RADOS
import RBD
import Reports
import Wire

/// `nacre rbd mirror …`.
struct MirrorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "mirror", abstract: "Keep copies of images in a second cluster, and fail over to them.",
        discussion: """
            Enable mirroring for a pool, and hand a token from one site to the other with 'pool peer bootstrap'. The \
            mirror service at each site then copies what has changed, every five minutes unless a schedule says \
            otherwise. With a witness, the two sites never both accept writes to an image.
            """,
        subcommands: [
            MirrorPoolCommand.self, MirrorImageCommand.self, MirrorSnapshotCommand.self, MirrorWitnessCommand.self,
            Unknown.self,
        ], defaultSubcommand: Unknown.self)

    /// Refuses the commands of Ceph's `rbd mirror` that have no meaning here.
    struct Unknown: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "mirror", shouldDisplay: false)
        @Argument(parsing: .captureForPassthrough) var words: [String] = []

        func run() throws {
            let typed = words.prefix { !$0.hasPrefix("-") }.prefix(2).joined(separator: " ")
            let problem =
                typed.isEmpty ? "a command is missing" : "there is no command '\(ImageSpec.displayName(typed))'"
            throw CommandError(errno: EINVAL, "\(problem): see 'nacre rbd mirror --help'", isUsage: true)
        }
    }
}

extension Cluster {
    /// Runs `body` with the mirror of a pool or namespace.
    package func withMirror<Result>(in location: PoolSpec, _ body: (PoolMirror) async throws -> Result) async throws
        -> Result
    {
        let pool = try await existingPool(location)
        let connections = SiteConnections(pool)
        do {
            let result = try await body(PoolMirror(ClusterSites(pool, connections)))
            await connections.close()
            return result
        } catch {
            await connections.close()
            throw error
        }
    }

    /// The pool and those of its namespaces that are mirrored.
    func mirroredLocations(in pool: Name) async throws -> [PoolSpec] {
        var locations: [PoolSpec] = []
        for location in try await poolAndNamespaces(in: pool) {
            if try await MirrorDirectory(try await images(in: location).store).mode() != nil {
                locations.append(location)
            }
        }
        return locations
    }
}

extension ClientOptions {
    /// Runs a command on the mirror of a pool or namespace.
    func runMirrorCommand(in location: PoolSpec, _ body: (PoolMirror) async throws -> Void) async throws {
        try await rbd { try await $0.withMirror(in: location, body) }
    }
}

/// The options of both commands that promote.
struct PromotionOptions: ParsableArguments {
    @Flag(
        help:
            "Promote although the other site does not answer. What it has written since the last copy is missing here.")
    var force = false
    @Option(
        help: ArgumentHelp(
            "With --force, if there is no witness: your word that the site of this name does not write any more.",
            valueName: "site"))
    var siteIsOff: String?
    @OptionGroup var planOptions: PlanOptions

    /// What the other site has written, and these copies lack.
    func losses(of images: [MirroredImage], of mirror: PoolMirror, _ planner: ImagePlanner) async throws -> [Plan.Item]
    {
        var promotion = Promotion(mirror, isForced: force, siteIsOff: siteIsOff) { _ in }
        return try await promotion.preview(images).map { planner.changes(of: $0.image.info, since: $0.base) }
    }

    func plan(_ command: String, of target: Plan.Item, losing losses: [Plan.Item]) -> Plan {
        Plan(
            command, targets: [target], losses: losses,
            stops: losses.isEmpty ? [] : ["The other site may not write to these images any more."],
            notes: losses.isEmpty ? [] : ["If the other site returns, a resync keeps its changes there as snapshots."])
    }

    /// Promotes images, and returns an error for each image that could not be promoted.
    func promote(_ images: [MirroredImage], of mirror: PoolMirror) async throws -> [RBDError] {
        var promotion = Promotion(mirror, isForced: force, siteIsOff: siteIsOff) { Terminal.printError($0 + "\n") }
        return try await promotion.promote(images)
    }
}

/// The positional arguments of a command on a pool's mirror, as in `rbd`: the pool unless --pool names it, then the rest.
struct PoolArguments: ParsableArguments, TargetArguments {
    @Argument(help: ArgumentHelp("The pool, unless --pool names it; then the other arguments.")) var words: [String] =
        []
    @Option(name: .shortAndLong, help: "The pool's name.") var pool: Name?
    @Option(help: "The namespace's name.") var namespace: Name?

    /// Splits the arguments into the pool and the rest. Throws EINVAL, naming a missing or extra argument.
    func split(_ others: [String]) throws(CommandError) -> (place: PoolSpec, others: [String]) {
        var arguments = words[...]
        // With one argument too few, it is not known whether the pool or another one is missing.
        let argument = pool == nil || arguments.count > others.count ? arguments.popFirst() : nil
        return (
            try PoolSpec(word: argument.map { Name($0) }, option: pool, namespace: namespace),
            try ImageArguments.requireArgumentCount(arguments, others)
        )
    }

    /// Like `split`, but rejects a namespace, because the peer and the witness belong to the whole pool.
    func splitRejectingNamespace(_ others: [String]) throws(CommandError) -> (place: PoolSpec, others: [String]) {
        let (place, rest) = try split(others)
        guard place.namespace.isEmpty else {
            throw CommandError(
                errno: EINVAL, "'\(place)' names a namespace: the peer and the witness belong to the whole pool")
        }
        return (place, rest)
    }

    var targets: [String] {
        get throws {
            [
                try PoolSpec(word: pool == nil ? words.first.map { Name($0) } : nil, option: pool, namespace: namespace)
                    .description
            ]
        }
    }
}
