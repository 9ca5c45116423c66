import ArgumentParser
import CommandSupport
import Glibc
import ImageMirroring
import RADOS
import RBD
import Reports
import Sites
import Wire

/// `nacre rbd mirror pool …`.
struct MirrorPoolCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pool", abstract: "Mirror a pool, choose its peer and its witness, and fail over all its images.",
        subcommands: [
            Enable.self, Disable.self, Info.self, Status.self, MirrorPeerCommand.self, Witness.self, Demote.self,
            Promote.self, Resync.self, Resume.self, MirrorCommand.Unknown.self,
        ], defaultSubcommand: MirrorCommand.Unknown.self)

    struct Enable: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "enable", abstract: "Allow mirroring in a pool or namespace.",
            discussion:
                "The mode follows the pool: 'pool' mirrors all images, and 'image' those for which you enable it.")
        @OptionGroup var arguments: PoolArguments
        @Option(help: "The name of this site. Default: its present name, or the cluster's id.") var siteName: String?
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let (location, positionals) = try arguments.split(["mode, 'image' or 'pool',"])
            guard let mode = MirrorMode(rawValue: positionals[0]) else {
                throw CommandError(
                    errno: EINVAL, "there is no mode '\(ImageSpec.displayName(positionals[0]))': give 'image' or 'pool'"
                )
            }
            try await clientOptions.rbd { cluster in
                if !location.namespace.isEmpty {
                    _ = try await cluster.withMirror(in: PoolSpec(pool: location.pool)) { try await $0.requireMode() }
                }
                try await cluster.withMirror(in: location) { try await $0.enable(mode, siteName: siteName) }
            }
        }
    }

    struct Disable: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "disable", abstract: "End mirroring in a pool or namespace.")
        @OptionGroup var location: PoolSpecOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let location = try location.spec
            try await clientOptions.rbd { cluster in
                if location.namespace.isEmpty,
                    let inner = try await cluster.mirroredLocations(in: location.pool).first(where: { $0 != location })
                {
                    throw CommandError(errno: EBUSY, "'\(inner)' is still mirrored: disable that first")
                }
                try await cluster.withMirror(in: location) { mirror in
                    try await mirror.disable()
                    if location.namespace.isEmpty, try await mirror.network.link() != nil {
                        try await cluster.removeTokenKeys(of: mirror.store.poolID)
                        _ = try await mirror.network.send(.removeLink, to: nil)
                    }
                }
            }
        }
    }

    struct Info: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "info", abstract: "Show a pool's mode, its peer and its witness.")
        @OptionGroup var location: PoolSpecOptions
        @Flag(name: .shortAndLong, help: "Also show the addresses of their monitors.") var all = false
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let location = try location.spec
            try await clientOptions.runMirrorCommand(in: location) { mirror in
                let mode = try await mirror.directory.mode()
                let link = mode == nil ? nil : try await mirror.network.link(.voters)
                clientOptions.output.show(
                    MirrorPoolInfo(mode, link, withAddresses: all), as: XMLNames("mirror"), plain: \.text)
            }
        }
    }

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status", abstract: "Show how far the copies of a pool's images are.")
        @OptionGroup var location: PoolSpecOptions
        @Flag(help: "Also show each service and each image.") var verbose = false
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let location = try location.spec
            try await clientOptions.rbd { cluster in
                var status = try await report(location, cluster)
                for inner in location.namespace.isEmpty ? try await cluster.mirroredLocations(in: location.pool) : []
                where inner != location {
                    status.add(try await report(inner, cluster), of: inner)
                }
                clientOptions.output.show(status, as: XMLNames("status"), plain: \.text)
                try await warnOfUnmirroredNamespaces(of: location, cluster)
            }
        }

        private func report(_ location: PoolSpec, _ cluster: Cluster) async throws -> MirrorPoolReport {
            try await cluster.withMirror(in: location) { mirror in
                try await mirror.requireMode()
                return MirrorPoolReport(
                    try await mirror.statuses(of: try await mirror.mirroredImages()),
                    services: try await mirror.directory.services(),
                    peer: try await mirror.network.link(.voters)?.peer, isVerbose: verbose)
            }
        }
    }

    struct Witness: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "witness",
            abstract: "Make both sites ask a third monitor, so that they never both accept writes.",
            discussion: """
                After the pool, give the file from 'nacre rbd mirror witness token', or the address of a witness that \
                requires no keys. Both sites and the witness must answer. From then on, a site that reaches neither the \
                other site nor the witness stops writing, and Ceph's clients cannot open the mirrored images.
                """)
        @OptionGroup var arguments: PoolArguments
        @Flag(help: "Use no witness any more.") var remove = false
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let (location, positionals) = try arguments.splitRejectingNamespace(remove ? [] : ["witness"])
            let token = remove ? nil : try await SiteToken(witness: positionals[0])
            try await clientOptions.rbd { cluster in
                let locations = try await cluster.mirroredLocations(in: location.pool)
                for location in locations where !remove {
                    try await cluster.withMirror(in: location) { try await $0.requireNoCephClients() }
                }
                try await cluster.withMirror(in: location) { try await $0.setWitness(token) }
                for location in locations {
                    try await cluster.withMirror(in: location) { try await $0.applyWitnessToAll() }
                }
            }
            clientOptions.output.show(
                line: remove
                    ? "\(location) has no witness now"
                    : "\(location) has a witness now. A site that reaches neither it nor the other site stops writing.")
        }
    }

    struct Resume: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "resume",
            abstract: "Let this site write although neither the other site nor the witness answers.",
            discussion:
                "This holds until the other site answers again. If that site is not off, both may accept writes.")
        @OptionGroup var location: PoolNameOptions
        @Option(help: ArgumentHelp("Your word that the site of this name does not write.", valueName: "site"))
        var siteIsOff: String
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let pool = try location.name
            try await clientOptions.runMirrorCommand(in: PoolSpec(pool: pool)) {
                try await $0.resume(siteIsOff: siteIsOff)
            }
            clientOptions.output.show(line: "\(pool) takes writes without a vote until \(siteIsOff) answers again")
        }
    }

    struct Demote: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "demote",
            abstract: "Demote all primary images of a pool with its namespaces, or of one namespace.")
        @OptionGroup var location: PoolSpecOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            try await changeImages("Demoted", in: try location.spec, clientOptions, where: { $0 == .primary }) {
                try await $0.enableNewImages()
            } then: { images, mirror in
                await images.concurrentMap { image async -> RBDError? in
                    do throws(RBDError) { try await mirror.demote(image.info.name) } catch { return error }
                    return nil
                }.compactMap(\.self)
            }
        }
    }

    struct Promote: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "promote",
            abstract:
                "Make this site the primary of all mirrored images of a pool with its namespaces, or of one namespace.")
        @OptionGroup var location: PoolSpecOptions
        @OptionGroup var promotion: PromotionOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let location = try location.spec
            try await clientOptions.rbd { cluster in
                let planner = try await ImagePlanner("rbd mirror pool promote", in: location, of: cluster)
                var losses: [Plan.Item] = []
                for place in promotion.force ? try await mirroredPlaces(at: location, of: cluster) : [] {
                    losses += try await cluster.withMirror(in: place) { mirror in
                        try await promotion.losses(
                            of: try await mirror.mirroredImages(), of: mirror,
                            ImagePlanner(planner.command, Images(mirror.store), of: cluster))
                    }
                }
                let plan = promotion.plan(planner.command, of: planner.place, losing: losses)
                try await promotion.planOptions.carryOut(plan, by: planner, output: clientOptions.output) {
                    try await changeImages("Promoted", in: location, clientOptions, where: { $0 != .primary }) {
                        [promotion] in
                        promotion.force ? [] : try await $0.awaitNewCopies()
                    } then: { [promotion] images, mirror in
                        try await promotion.promote(images, of: mirror)
                    }
                }
            }
        }
    }

    struct Resync: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "resync",
            abstract: "Resync all images of a pool or namespace that the other site has taken over by force.",
            discussion:
                "What only this site has written is kept as snapshots. Images that are gone there go to the trash.")
        @OptionGroup var location: PoolSpecOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            try await changeImages("Resynced", in: try location.spec, clientOptions, where: { $0 == .split }) {
                try await $0.markSupersededImages()
                return []
            } then: { images, mirror in
                var failures: [RBDError] = []
                for image in images {
                    do throws(RBDError) {
                        let text = try await mirror.resync(image.info.name).text(about: "\(image.label)")
                        if !text.isEmpty { Notice.printMessage(text) }
                    } catch { failures.append(error) }
                }
                return failures
            }
        }
    }

    /// Applies `body` to the mirrored images whose role matches `isChosen`. A pool's namespaces are processed
    /// concurrently, so that their waits overlap. Prints the number of changed images and the failures, and throws the
    /// last failure. `prepare` returns an error for each image that has to be skipped.
    private static func changeImages(
        _ verb: String, in location: PoolSpec, _ clientOptions: ClientOptions,
        where isChosen: @escaping @Sendable (ImageMirror.Role) -> Bool,
        prepare: @escaping @Sendable (PoolMirror) async throws -> [RBDError],
        then body: @escaping @Sendable ([MirroredImage], PoolMirror) async throws -> [RBDError]
    ) async throws {
        try await clientOptions.rbd { cluster in
            let locations = try await mirroredPlaces(at: location, of: cluster)
            try await warnOfUnmirroredNamespaces(of: location, cluster)
            let tasks = locations.map { location in
                Task {
                    try await cluster.withMirror(in: location) { mirror in
                        let missing = try await prepare(mirror)
                        let images = try await mirror.mirroredImages().filter { isChosen($0.mirror.role) }
                        return (missing.count + images.count, missing + (try await body(images, mirror)))
                    }
                }
            }
            var (changed, failures) = (0, [any Error]())
            for task in tasks {
                do {
                    let (count, errors) = try await task.value
                    changed += count - errors.count
                    failures += errors
                } catch { failures.append(error) }
            }
            clientOptions.output.show(line: "\(verb) \(changed) mirrored images")
            for failure in failures.dropLast() { Notice.printMessage("\(failure)") }
            if let last = failures.last { throw last }
        }
    }

    /// A namespace, or a pool with its mirrored namespaces. Throws if it is not mirrored.
    private static func mirroredPlaces(at location: PoolSpec, of cluster: Cluster) async throws -> [PoolSpec] {
        _ = try await cluster.withMirror(in: location) { try await $0.requireMode() }
        return location.namespace.isEmpty ? try await cluster.mirroredLocations(in: location.pool) : [location]
    }

    /// The mode `pool` does not cover the namespaces, which is easy to miss.
    private static func warnOfUnmirroredNamespaces(of pool: PoolSpec, _ cluster: Cluster) async throws {
        guard pool.namespace.isEmpty,
            try await MirrorDirectory(try await cluster.images(in: pool).store).mode() == .pool
        else { return }
        for location: PoolSpec in try await cluster.poolAndNamespaces(in: pool.pool) {
            let images = try await cluster.images(in: location)
            guard try await MirrorDirectory(images.store).mode() == nil, try await !images.list().isEmpty else {
                continue
            }
            Notice.printMessage(
                "the images of '\(location)' are not mirrored: run 'rbd mirror pool enable \(location) pool' at both sites"
            )
        }
    }
}
