import ArgumentParser
import CommandSupport
import MonitorCommands
import Wire

struct PlacementGroupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pg", abstract: "Show, scrub and repair placement groups.",
        subcommands: ClusterCommands.subcommands("pg") + [
            List.self, ListByPool.self, ListByOSD.self, ListByPrimary.self, Query.self, Scrub.self, DeepScrub.self,
            Repair.self, ListInconsistent.self,
            ListUnfound.self, GiveUpUnfound.self,
        ])

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ls", abstract: "Show PGs with their objects, and when they were scrubbed.",
            discussion: "`nacre pg ls inconsistent` shows only the damaged ones.")
        @Argument(help: "States; a PG in any of them is shown. Default: all.") var states: [String] = []
        @Option(help: "Only PGs of this pool.") var pool: Name?
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            try await clientOptions.withAdministration { try await $0.listPGs(pool: pool, states: states) }
        }
    }

    struct ListByPool: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ls-by-pool", abstract: "Show the PGs of a pool, as `pg ls` does.")
        @Argument(help: "The pool's name.") var pool: Name
        @Argument(help: "States; a PG in any of them is shown. Default: all.") var states: [String] = []
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            try await clientOptions.withAdministration { try await $0.listPGs(pool: pool, states: states) }
        }
    }

    struct ListByOSD: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ls-by-osd", abstract: "Show the PGs that an OSD has copies of, as `pg ls` does.")
        @Argument(help: "A number, or osd.N.") var osd: String
        @Argument(help: "States; a PG in any of them is shown. Default: all.") var states: [String] = []
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            try await clientOptions.withAdministration { try await $0.listPGs(states: states, on: osd) }
        }
    }

    struct ListByPrimary: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ls-by-primary", abstract: "Show the PGs whose primary is an OSD, as `pg ls` does.")
        @Argument(help: "A number, or osd.N.") var osd: String
        @Argument(help: "States; a PG in any of them is shown. Default: all.") var states: [String] = []
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            try await clientOptions.withAdministration {
                try await $0.listPGs(states: states, on: osd, isPrimary: true)
            }
        }
    }

    struct Query: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "query", abstract: "Show the state of a PG, as its primary knows it.")
        @Argument(help: "The PG, such as 1.2f.") var pgid: String
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws { try await clientOptions.actOnPGs { try await $0.query(pgid) } }
    }

    struct Scrub: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "scrub",
            abstract: "Compare which objects the copies of a PG have, and their metadata.")
        @Argument(help: "The PG, such as 1.2f.") var pgid: String
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws { try await clientOptions.actOnPGs { try await $0.requestScrub(.scrub, pgid) } }
    }

    struct DeepScrub: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "deep-scrub", abstract: "Compare the data of all copies of a PG.")
        @Argument(help: "The PG, such as 1.2f.") var pgid: String
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws { try await clientOptions.actOnPGs { try await $0.requestScrub(.deepScrub, pgid) } }
    }

    struct Repair: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "repair",
            abstract: "Compare the data of all copies of a PG, and replace bad copies.",
            discussion: """
                Only a copy whose checksums verify, and which has the version that the log names, is used to replace \
                others. An object without such a copy stays in the list.
                """)
        @Argument(help: "The PG, such as 1.2f.") var pgid: String
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws { try await clientOptions.actOnPGs { try await $0.requestScrub(.repair, pgid) } }
    }

    struct ListInconsistent: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list-inconsistent",
            abstract:
                "Show the objects of a PG that have inconsistent copies, and what is wrong with each copy.")
        @Argument(help: "The PG, such as 1.2f.") var pgid: String
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws { try await clientOptions.actOnPGs { try await $0.listInconsistent(pgid) } }
    }

    struct ListUnfound: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list-unfound",
            abstract: "Show the lost objects of a PG, and the OSDs that may still have them.",
            aliases: ["list_unfound"])
        @Argument(help: "The PG, such as 1.2f.") var pgid: String
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws { try await clientOptions.actOnPGs { try await $0.listUnfound(pgid) } }
    }

    struct GiveUpUnfound: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "mark-unfound-lost",
            abstract: "Give up a PG's unfound objects, so that clients no longer wait for them.",
            discussion: """
                `revert` restores the older versions that the primary has, and later changes are lost. If another OSD \
                has a newer version than the primary, the object stays lost: make that OSD the primary with `nacre osd \
                primary-affinity`. `delete` removes the objects, and keeps their snapshots. With either, an object \
                that is partly readable loses only its other blocks, which give EIO until they are overwritten. Both are \
                refused while an \
                OSD that is down may still have them: start it, or declare it lost with `nacre osd lost`.
                """, aliases: ["mark_unfound_lost"])
        @Argument(help: "The PG, such as 1.2f.") var pgid: String
        @Argument(help: "revert to older versions, or delete.") var remedy: PGActions.Remedy
        @Flag(help: "Also delete objects that have an older version or readable blocks.") var yesIReallyMeanIt = false
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            try await clientOptions.actOnPGs {
                try await $0.markUnfoundLost(pgid, remedy, isConfirmed: yesIReallyMeanIt, planOptions)
            }
        }
    }
}

extension PGActions.Remedy: ExpressibleByArgument {}

extension ClientOptions {
    /// Sends requests to the primaries of PGs.
    func actOnPGs(_ body: (PGActions) async throws -> Void) async throws {
        let output = output
        try await withCluster { try await body(PGActions(connection: $0, output: output)) }
    }
}

/// Scrubs or repairs all PGs of a pool, or all PGs whose primary is an OSD.
struct BulkScrubCommand<Kind: ScrubKind, Scope: ScrubScope>: AsyncParsableCommand {
    static var configuration: CommandConfiguration {
        CommandConfiguration(
            commandName: Kind.order.rawValue,
            abstract:
                "Do what `pg \(Kind.order.rawValue)` does for all PGs of \(Scope.isPool ? "a pool" : "an OSD").")
    }

    @Argument(help: ArgumentHelp(Scope.isPool ? "The pools' names." : "A number, osd.N, or all.")) var names: [String]
    @OptionGroup var clientOptions: ClientOptions

    func run() async throws {
        try await clientOptions.actOnPGs { actions in
            for name in names { try await actions.requestScrubOfAll(Kind.order, of: name, isPool: Scope.isPool) }
        }
    }
}

protocol ScrubKind: Sendable { static var order: PGActions.ScrubMode { get } }
protocol ScrubScope: Sendable { static var isPool: Bool { get } }
enum Shallow: ScrubKind { static let order = PGActions.ScrubMode.scrub }
enum Deep: ScrubKind { static let order = PGActions.ScrubMode.deepScrub }
enum Repairing: ScrubKind { static let order = PGActions.ScrubMode.repair }
enum OSDScrubScope: ScrubScope { static let isPool = false }
enum PoolScrubScope: ScrubScope { static let isPool = true }
