import ArgumentParser
import CommandSupport
import Glibc
import ImageMirroring
import RADOS
import RBD
import Sites
import Wire

/// `nacre rbd mirror pool peer …`.
struct MirrorPeerCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "peer", abstract: "Connect a pool with one at the other site.",
        subcommands: [Bootstrap.self, Remove.self])

    struct Bootstrap: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "bootstrap", abstract: "Create a token at one site, and import it at the other.",
            subcommands: [Create.self, Import.self])
    }

    struct Create: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "create", abstract: "Print a token with which another site can mirror this pool.",
            discussion:
                "The token's key can read the images of all pools, so keep it secret. It cannot change them.")
        @OptionGroup var location: PoolNameOptions
        @Option(help: "The name of this site. Default: its present name, or the cluster's id.") var siteName: String?
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let location = PoolSpec(pool: try location.name)
            try await clientOptions.rbd { cluster in
                let token = try await cluster.withMirror(in: location) {
                    try await cluster.createToken(of: $0, named: siteName, clientOptions)
                }
                Terminal.show(token.text + "\n")
            }
        }
    }

    struct Import: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "import", abstract: "Make the site that has created a token the peer of a pool.",
            discussion:
                "After the pool, give the file with the token, or - for standard input. The other site must answer.")
        @OptionGroup var arguments: PoolArguments
        @Option(help: ArgumentHelp("The file with the token.", valueName: "file")) var tokenPath: String?
        @Option(help: "The name of this site. Default: its present name, or the cluster's id.") var siteName: String?
        @Option(help: "For scripts written for Ceph: only rx-tx is possible.") var direction = "rx-tx"
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let (location, paths) = try arguments.splitRejectingNamespace(
                tokenPath == nil ? ["file with the token"] : [])
            guard direction == "rx-tx" else {
                throw CommandError(
                    errno: EOPNOTSUPP,
                    "each site copies the other's primary images, so that you can fail back: leave out --direction")
            }
            let peer = try SiteToken(file: tokenPath ?? paths[0])
            try await clientOptions.rbd { cluster in
                try await cluster.withMirror(in: location) { mirror in
                    try await mirror.check(peer, forSite: siteName)
                    try await mirror.pair(
                        with: peer, as: try await cluster.createToken(of: mirror, named: siteName, clientOptions))
                }
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove",
            abstract: "Forget the other site, and withdraw its keys. The images stay as they are.",
            discussion: "After the pool, give the site's name or its UUID.", aliases: ["rm"])
        @OptionGroup var arguments: PoolArguments
        @Option(
            help: ArgumentHelp(
                "If the pool has a witness: your word that the site of this name does not write.", valueName: "site"))
        var siteIsOff: String?
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let (location, positionals) = try arguments.splitRejectingNamespace(["peer"])
            try await clientOptions.rbd { cluster in
                try await cluster.withMirror(in: location) { mirror in
                    try await mirror.removePeer(positionals[0], siteIsOff: siteIsOff) {
                        try await cluster.removeTokenKeys(of: mirror.store.poolID)
                    }
                }
            }
        }
    }
}

/// `nacre rbd mirror witness …`.
struct MirrorWitnessCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "witness", abstract: "Commands for the witness, which is a monitor without OSDs.",
        subcommands: [Token.self])

    struct Token: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "token", abstract: "Print a token with which two sites can use this cluster as their witness.")
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            try await clientOptions.rbd { cluster in
                Terminal.show(
                    try await cluster.createWitnessToken(reachedAt: try clientOptions.cluster.monitors).text + "\n")
            }
        }
    }
}
