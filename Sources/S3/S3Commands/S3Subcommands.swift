import ArgumentParser
import CommandSupport
import Glibc
import RADOS
import S3Format
import S3Rules
import Wire

/// The commands of `nacre s3` that run no gateway.
package enum S3Subcommands {
    package static let all: [any ParsableCommand.Type] = [
        User.self, Key.self, Bucket.self, MasterKeyCommand.self, Sweep.self,
    ]

    struct Bucket: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "bucket", abstract: "Show a bucket, and choose its pool.",
            subcommands: [Info.self, Change.self])

        struct Info: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "info", abstract: "Show a bucket's owner, settings and size.")
            @Argument(help: "The bucket's name.") var name: Name
            @OptionGroup var clientOptions: ClientOptions

            func run() async throws { try await clientOptions.s3 { try await $0.showBucket(name) } }
        }

        struct Change: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "set",
                abstract: "Store a bucket's new objects in another pool, such as an erasure-coded one.",
                discussion:
                    "Objects below 256 KiB stay in s3.data, and so do those that exist. The pool gets the flag nodelete."
            )
            @Argument(help: "The bucket's name.") var name: Name
            @Option(help: ArgumentHelp("A pool with the application s3.", valueName: "pool")) var dataPool: Name
            @OptionGroup var clientOptions: ClientOptions

            func run() async throws { try await clientOptions.s3 { try await $0.setDataPool(dataPool, of: name) } }
        }
    }

    struct Sweep: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "sweep",
            abstract: "Apply lifecycle rules now, and remove data that no longer belongs to any object.",
            discussion: """
                Gateways apply rules once a day, and remove data every ten minutes. \
                Contents above 1 MiB stay for an hour after they \
                were replaced or removed, so that downloads can finish. What a crashed gateway has left goes a minute \
                after the crash.
                """)
        @Flag(help: "Also remove what was replaced or removed within the last hour. Downloads of it are cut off.")
        var includeAll = false
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws { try await clientOptions.s3 { try await $0.sweep(isAll: includeAll) } }
    }

    struct User: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "user", abstract: "Create, show and remove users.",
            subcommands: [Create.self, List.self, Info.self, Quota.self, Remove.self])

        struct Create: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "create", abstract: "Create a user, and show its keys and the settings for clients.")
            @Argument(help: "The user's name.") var name: Name
            @Option(help: "The name of the user in lists. Default: the name.") var displayName: String?
            @Flag(help: "Give it the rights that bucket policies still grant to a removed user of this name.")
            var inheritPolicies = false
            @OptionGroup var key: S3KeyOptions
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws {
                try await clientOptions.s3 {
                    try await $0.createUser(
                        name, displayName: displayName, accessKey: key.accessKey, secretKey: key.secretKey,
                        endpoint: key.endpoint, inherits: inheritPolicies)
                }
            }
        }

        struct List: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "ls", abstract: "Show the names of all users.", aliases: ["list"])
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws { try await clientOptions.s3 { try await $0.listUsers() } }
        }

        struct Info: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "info", abstract: "Show a user's keys, limits and buckets with their sizes.")
            @Argument(help: "The user's name.") var name: Name
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws { try await clientOptions.s3 { try await $0.showUser(name) } }
        }

        struct Quota: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "quota", abstract: "Limit what a user may store.",
                discussion:
                    "Gateways apply the limits within some seconds. Versions, delete markers and uploads count too.")
            @Argument(help: "The user's name.") var name: Name
            @Option(help: ArgumentHelp("The number of objects. 0 removes the limit.", valueName: "n"))
            var maxObjects: UInt64?
            @Option(
                help: ArgumentHelp(
                    "The size of all objects, with suffix K, M, G or T. 0 removes the limit.", valueName: "size"))
            var maxSize: String?
            @OptionGroup var clientOptions: ClientOptions

            func run() async throws {
                guard maxObjects != nil || maxSize != nil else {
                    throw CommandError(errno: EINVAL, "give --max-objects, --max-size, or both")
                }
                let size = try maxSize.map { try TypedText.size($0, unit: 1, what: "max-size", allowsZero: true) }
                try await clientOptions.s3 { try await $0.setUserQuota(name, objects: maxObjects, size: size) }
            }
        }

        struct Remove: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "rm", abstract: "Remove a user who has no buckets, with the keys.", aliases: ["remove"])
            @Argument(help: "The user's name.") var name: Name
            @OptionGroup var planOptions: PlanOptions
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws {
                try await clientOptions.s3 { s3 in
                    let plan = try await s3.plan(removingUser: name)
                    try await planOptions.carryOut(plan, in: s3.cluster, output: s3.output) {
                        try await s3.removeUser(name)
                    }
                }
            }
        }
    }

    struct Key: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "key", abstract: "Add and remove keys of a user.",
            subcommands: [Create.self, Remove.self, RemoveTemporaryURLKeys.self])

        struct RemoveTemporaryURLKeys: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "rm-temp-url", abstract: "Remove all keys of a user's temporary URLs of Swift.")
            @Argument(help: "The user's name.") var name: Name
            @OptionGroup var planOptions: PlanOptions
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws {
                try await clientOptions.s3 { s3 in
                    let plan = try await s3.plan(removingURLKeysOf: name)
                    try await planOptions.carryOut(plan, in: s3.cluster, output: s3.output) {
                        try await s3.removeURLKeys(of: name)
                    }
                }
            }
        }

        struct Create: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "create", abstract: "Give a user one more key.",
                discussion:
                    "A key with --bucket, --prefix or --allow is restricted: it reaches objects, and changes no settings."
            )
            @Option(help: ArgumentHelp("The only bucket that the key reaches.", valueName: "name")) var bucket: Name?
            @Option(help: ArgumentHelp("What the names of its objects must begin with.", valueName: "text")) var prefix:
                Name?
            @Option(
                help: ArgumentHelp(
                    "Some of read, list, write, delete and delete-versions, with commas. Default: all but the last.",
                    valueName: "rights"))
            var allow: [String] = []
            @Argument(help: "The user's name.") var name: Name
            @OptionGroup var key: S3KeyOptions
            @OptionGroup var clientOptions: ClientOptions
            private func scope() throws(CommandError) -> KeyScope? {
                guard bucket != nil || prefix != nil || !allow.isEmpty else { return nil }
                let tokens = allow.flatMap { $0.split { $0 == "," || $0.isWhitespace } }.map { $0.lowercased() }
                let rights = tokens.compactMap(KeyScope.Right.init)
                guard rights.count == tokens.count, allow.isEmpty || !rights.isEmpty else {
                    let known = KeyScope.Right.allCases.map(\.rawValue).joined(separator: ", ")
                    throw CommandError(
                        errno: EINVAL, "--allow '\(allow.joined(separator: ","))' is not a list of: \(known)")
                }
                return KeyScope(
                    bucket: bucket, prefix: prefix ?? "",
                    rights: rights.isEmpty ? [.read, .list, .write, .delete] : Set(rights))
            }

            func run() async throws {
                let scope = try scope()
                try await clientOptions.s3 {
                    try await $0.createKey(
                        of: name, accessKey: key.accessKey, secretKey: key.secretKey, scope: scope,
                        endpoint: key.endpoint)
                }
            }
        }

        struct Remove: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "rm", abstract: "Remove a key. Gateways accept it for ten more seconds.",
                aliases: ["remove"])
            @Argument(help: "The user's name.") var name: Name
            @Argument(help: "The access key.") var accessKey: String
            @OptionGroup var planOptions: PlanOptions
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws {
                try await clientOptions.s3 { s3 in
                    let plan = try await s3.plan(removingKey: accessKey, of: name)
                    try await planOptions.carryOut(plan, in: s3.cluster, output: s3.output) {
                        try await s3.removeKey(accessKey, of: name)
                    }
                }
            }
        }
    }
}

/// The options for a new key, and for the examples printed with it.
struct S3KeyOptions: ParsableArguments {
    @Option(help: ArgumentHelp("The access key. Default: a new one.", valueName: "key")) var accessKey: String?
    @Option(help: ArgumentHelp("The secret key. Default: a new one.", valueName: "key")) var secretKey: String?
    @Option(help: ArgumentHelp("The address of a gateway, for the examples that are printed.", valueName: "url"))
    var endpoint = "http://127.0.0.1:\(S3Port.standard)"
}

extension ClientOptions {
    /// Connects to the cluster, and runs `body` to manage S3 users.
    func s3(_ body: (S3Administration) async throws -> Void) async throws {
        let output = output
        try await withCluster { try await body(S3Administration(cluster: $0.cluster, output: output)) }
    }
}
