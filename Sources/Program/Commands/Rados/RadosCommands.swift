import ArgumentParser
import CommandSupport
import MonitorCommands
import Wire

struct RadosCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rados", abstract: "Work with the objects of a pool.",
        discussion: "The commands, their results and the exit status 1 of a failure are those of Ceph's `rados`.",
        subcommands: [
            Put.self, Get.self, Append.self, Truncate.self, Create.self, Remove.self, List.self, Stat.self,
            ListWatchers.self, ListAttributes.self, GetAttribute.self, SetAttribute.self, RemoveAttribute.self,
            ListKeys.self, ListValues.self, GetValue.self, SetValue.self, RemoveKey.self, ClearMaps.self, Watch.self,
            Notify.self, Bench.self, CleanUp.self, Touch.self, Copy.self, ListSnapshots.self, ListPools.self, Lock.self,
            Export.self, Import.self, Purge.self, ListPoolSnapshots.self, Hint.self, ListInconsistentPGs.self,
            ListInconsistentObjects.self, Call.self,
        ] + ClusterCommands.subcommands("rados"))
}

/// The pool that a command operates on.
struct PoolOptions: ParsableArguments {
    @Option(name: .shortAndLong, help: "The pool's name.") var pool: Name?
    @Option(name: [.customShort("N"), .long], help: "The namespace's name.") var namespace: Name?
    @OptionGroup var clientOptions: ClientOptions

    /// Runs `body` with the objects of the pool.
    func withRadosAdministration(_ body: (RadosAdministration) async throws -> Void) async throws {
        guard let pool else { throw CommandError(errno: 1, "a pool name is needed: give -p POOL") }
        try await clientOptions.withRadosAdministration(pool, namespace: namespace ?? "", body)
    }
}

/// A command on the objects of a pool. Each conforming type defines its name, its arguments and its action.
protocol RadosPoolCommand: AsyncParsableCommand {
    var options: PoolOptions { get }
    func run(in rados: RadosAdministration) async throws
}

extension RadosPoolCommand {
    func run() async throws { try await options.withRadosAdministration { try await run(in: $0) } }
}

extension ClientOptions {
    /// Runs `body` with the objects of a pool.
    func withRadosAdministration(
        _ pool: Name, namespace: Name = "", _ body: (RadosAdministration) async throws -> Void
    ) async throws {
        let output = output
        try await withCluster {
            try await body(
                RadosAdministration(
                    cluster: $0.cluster, pool: pool, namespace: namespace, output: output, write: Terminal.show))
        }
    }
}
