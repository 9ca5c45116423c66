import ArgumentParser
import CommandSupport
import Glibc
import RADOS
import RBD
import Reports
import Wire

struct NamespaceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "namespace", abstract: "Create, show and remove namespaces, which separate the images of a pool.",
        subcommands: [Create.self, List.self, Remove.self])

    struct Create: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "create", abstract: "Create a namespace.")
        @OptionGroup var location: PoolSpecOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let location = try location.spec
            try await clientOptions.withNamespaces(of: location) { namespaces, inside, _ in
                try await namespaces.create(location.namespace, inside: inside)
            }
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ls", abstract: "Show the namespaces of a pool.", aliases: ["list"])
        @OptionGroup var target: PoolNameOptions
        @OptionGroup var clientOptions: ClientOptions

        private struct Row: Report {
            var name: Name
        }

        func run() async throws {
            let pool = try target.name
            try await clientOptions.rbd { cluster in
                let names = try await Namespaces(pool: try await cluster.pool(named: pool)).list()
                clientOptions.output.show(names.map(Row.init), as: XMLNames("namespaces", "namespace")) { rows in
                    TextFormat.table([("NAME", .left)], rows.map { [$0.name.text] })
                }
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "Remove a namespace that has no images.", aliases: ["remove"])
        @OptionGroup var location: PoolSpecOptions
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let location = try location.spec
            try await clientOptions.withNamespaces(of: location) { namespaces, inside, cluster in
                try await namespaces.require(location.namespace)
                let planner = ImagePlanner("rbd namespace rm", Images(pool: inside), of: cluster)
                let plan = try await planner.planRemovingNamespace()
                try await planOptions.carryOut(plan, by: planner, output: clientOptions.output) {
                    try await namespaces.remove(location.namespace, inside: inside)
                }
            }
        }
    }
}

extension ClientOptions {
    /// Runs `body` with the namespaces of a pool, and with a pool handle for the named namespace.
    fileprivate func withNamespaces(
        of location: PoolSpec, _ body: (Namespaces, RADOSPool, Cluster) async throws -> Void
    ) async throws {
        guard !location.namespace.isEmpty else {
            throw CommandError(errno: EINVAL, "no namespace is named: give pool/namespace or --namespace")
        }
        try await rbd { cluster in
            try await body(
                Namespaces(pool: try await cluster.pool(named: location.pool)), try await cluster.pool(location),
                cluster)
        }
    }
}
