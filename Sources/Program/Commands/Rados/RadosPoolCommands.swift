import ArgumentParser
import CommandSupport
import Protocol
import RADOS
import Reports
import Wire

/// Commands of `rados` on whole pools.
extension RadosCommand {
    struct List: RadosPoolCommand {
        static let configuration = CommandConfiguration(commandName: "ls", abstract: "Show the objects of a pool.")
        @Flag(help: "The objects of all namespaces, each with its namespace.") var all = false
        @OptionGroup var options: PoolOptions

        /// Lists the object names in storage order.
        func run(in rados: RadosAdministration) async throws {
            let isPlain = rados.output.format == .plain
            var names: [ObjectEntry] = []
            try await rados.list(all: all) { found in
                if isPlain {
                    rados.write(found.map { (all ? $0.namespace + "\t" : "") + $0.name + "\n" }.joined())
                } else {
                    names += found
                }
            }
            if !isPlain { rados.show(names.map { ["namespace": $0.namespace, "name": $0.name] as JSONFields }) }
        }
    }

    struct ListPools: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "lspools", abstract: "Show the names of the pools.")
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            try await clientOptions.withCluster { connection in
                let pools = try await connection.cluster.pools()
                Terminal.show(pools.map { "\($0.name)\n" }.joined())
            }
        }
    }

    struct ListPoolSnapshots: RadosPoolCommand {
        static let configuration = CommandConfiguration(
            commandName: "lssnap", abstract: "Accepted for scripts: there are only snapshots of images.")
        @OptionGroup var options: PoolOptions

        /// Pools have no snapshots of their own.
        func run(in rados: RadosAdministration) async throws {
            _ = try await rados.openPool()
            rados.output.show(line: "0 snaps")
        }
    }

    struct ListInconsistentPGs: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list-inconsistent-pg", abstract: "Show the PGs of a pool that have inconsistent objects.")
        @Argument(help: "The pool's name.") var name: Name
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            try await clientOptions.withRadosAdministration(name) { rados in
                try await clientOptions.withAdministration { try await $0.listInconsistentPGs(of: rados) }
            }
        }
    }

    struct ListInconsistentObjects: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list-inconsistent-obj",
            abstract: "Show the objects of a PG that have inconsistent copies.")
        @Argument(help: "The PG, such as 1.2f.") var pgid: String
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws { try await clientOptions.actOnPGs { try await $0.listInconsistentObjects(pgid) } }
    }
}
