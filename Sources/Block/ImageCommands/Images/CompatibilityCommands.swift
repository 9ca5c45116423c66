import ArgumentParser
import CommandSupport
import Glibc
import RBD
import Reports
import Wire

/// A command of Ceph's `rbd` for a feature that Nacre's images lack. It only checks that the image exists.
struct ImageCheck: ParsableArguments {
    @OptionGroup var target: SnapshotOptionsGroup
    @Flag(help: "Show no progress.") var noProgress = false
    @OptionGroup var clientOptions: ClientOptions

    func run() async throws {
        let spec = try target.imageOrSnapshotSpec
        try await clientOptions.images(in: spec.place) { _ = try await $0.info(spec.image, at: spec.snapshot) }
    }
}

extension RBDCommand {
    struct ObjectMap: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "object-map", abstract: "For scripts written for Ceph: there is no map that could be wrong.",
            subcommands: [Check.self, Rebuild.self])

        struct Check: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "check", abstract: "Check that there is such an image.")
            @OptionGroup var check: ImageCheck
            func run() async throws { try await check.run() }
        }

        struct Rebuild: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "rebuild", abstract: "Check that there is such an image.")
            @OptionGroup var check: ImageCheck
            func run() async throws { try await check.run() }
        }
    }

    struct PersistentCache: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "persistent-cache", abstract: "For scripts written for Ceph: there is no write-back cache.",
            subcommands: [Flush.self, Invalidate.self])

        struct Flush: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "flush", abstract: "Check that there is such an image.")
            @OptionGroup var check: ImageCheck
            func run() async throws { try await check.run() }
        }

        struct Invalidate: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "invalidate", abstract: "Check that there is such an image.")
            @OptionGroup var check: ImageCheck
            func run() async throws { try await check.run() }
        }
    }
}

/// An unsupported group of Ceph's `rbd` commands. For any arguments, the error suggests an alternative.
protocol UnsupportedCommandGroup: AsyncParsableCommand {
    static var name: String { get }
    static var advice: String { get }
    /// The exit status of Ceph's `rbd` if the feature has never been used.
    static var exitStatusIfUnused: Int32 { get }
}

extension UnsupportedCommandGroup {
    static var configuration: CommandConfiguration {
        CommandConfiguration(commandName: name, abstract: "Not here: \(advice).", shouldDisplay: false)
    }

    static var exitStatusIfUnused: Int32 { EINVAL }

    func run() async throws {
        throw CommandError(
            errno: Invocation.current.program.isOfCeph ? Self.exitStatusIfUnused : EOPNOTSUPP,
            "there is no '\(Self.name)': \(Self.advice)")
    }
}

extension RBDCommand {
    struct Journal: UnsupportedCommandGroup {
        static let name = "journal"
        static let advice = "images need no journal, because a write is on all copies when it is acknowledged"
        static let exitStatusIfUnused = ENOENT
        @Argument(parsing: .captureForPassthrough) var words: [String] = []
    }

    struct Encryption: UnsupportedCommandGroup {
        static let name = "encryption"
        static let advice = "map the image with `rbd device map` and encrypt that device with `cryptsetup luksFormat`"
        @Argument(parsing: .captureForPassthrough) var words: [String] = []
    }
}
