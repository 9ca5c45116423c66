import ArgumentParser
import CommandSupport
import Glibc
import Reports
import S3
import Wire

struct MasterKeyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "master-key", abstract: "Show and forget the master keys that the cluster knows.",
        subcommands: [List.self, Forget.self])

    private struct Row: Report {
        var number: UInt32
        var versions: UInt64
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ls", abstract: "Count the versions and uploads under each master key.",
            discussion: "This reads the index of every bucket.", aliases: ["list"])
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            try await clientOptions.s3 { s3 in
                let counts = try await s3.withStore { store throws(S3Error) in
                    try await store.masterKeys.versionCounts()
                }
                let rows = counts.sorted { $0.key < $1.key }.map { Row(number: $0.key, versions: $0.value) }
                s3.output.show(rows, as: XMLNames("keys", "key")) { rows in
                    TextFormat.table(
                        [("KEY", .right), ("VERSIONS", .right)], rows.map { ["\($0.number)", "\($0.versions)"] })
                }
            }
        }
    }

    struct Forget: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "forget", abstract: "Forget the check value of a master key that no gateway has any more.",
            discussion: "No object changes. A gateway that still has the key records it again.")
        @Argument(help: "The key's number.") var number: UInt32
        @Flag(help: "Also if objects need it, because it is lost.") var force = false
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            try await clientOptions.s3 { s3 in
                let counts = try await s3.withStore { store throws(S3Error) in
                    try await store.masterKeys.versionCounts()
                }
                guard let count = counts[number] else {
                    throw CommandError(errno: ENOENT, "the cluster knows no master key \(number)")
                }
                guard count == 0 || force else {
                    throw CommandError(
                        errno: EBUSY,
                        "\(count) version(s) need master key \(number): keep it, or add --force if it is lost")
                }
                let key = Plan.Item("master-key", id: "\(number)", name: Name("\(number)"), "its check value")
                let plan = Plan(
                    "s3 master-key forget", targets: [key], losses: [key],
                    stops: count == 0 ? [] : ["\(count) version(s) cannot be read without this key."])
                try await planOptions.carryOut(plan, in: s3.cluster, output: s3.output) {
                    try await s3.withStore { store throws(S3Error) in
                        try await store.index.registry.remove([
                            .masterKey(number), .usedMasterKey(number), .hasAllMasterKeys,
                        ])
                    }
                }
            }
        }
    }
}
