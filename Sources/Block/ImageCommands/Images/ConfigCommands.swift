import ArgumentParser
import CommandSupport
import Glibc
import RADOS
import RBD
import Reports
import Wire

struct ConfigCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "config", abstract: "Set limits for images.",
        discussion: """
            rbd_qos_iops_limit limits the requests per second, and rbd_qos_bps_limit the bytes per second. \
            rbd_qos_read_... and rbd_qos_write_... limit only reads or writes. A value for an image takes precedence \
            over one for its pool, and that over a global one. Images in use follow a change at once.
            """,
        subcommands: [GlobalConfig.self, PoolConfig.self, ImageConfig.self])

    struct GlobalConfig: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "global", abstract: "Settings of all images of the cluster.",
            subcommands: [List.self, Get.self, Set.self, Remove.self])

        struct List: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "list", abstract: "Show the settings of all images.", aliases: ["ls"])
            @Argument(help: "global, client or client.NAME.") var entity: String
            @OptionGroup var clientOptions: ClientOptions

            private struct Row: Report {
                var name: String
                var value: String
                /// The target of the setting.
                var section: String
            }

            func run() async throws {
                try await clientOptions.withAdministration { monitor in
                    let rows = try await monitor.imageSettings(of: entity).map {
                        Row(name: $0.name, value: $0.value, section: $0.section)
                    }
                    clientOptions.output.show(rows, as: XMLNames("config", "option")) { rows in
                        TextFormat.table(
                            [("Name", .left), ("Value", .left), ("Section", .left)],
                            rows.map { [$0.name, $0.value, $0.section] })
                    }
                }
            }
        }

        struct Get: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "get", abstract: "Show a value that is set for all images.")
            @Argument(help: "global, client or client.NAME.") var entity: String
            @Argument(help: "The setting's name.") var key: String
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws {
                try await clientOptions.withAdministration { monitor in
                    guard let found = try await monitor.imageSettings(of: entity).first(where: { $0.name == key })
                    else { throw CommandError(errno: ENOENT, "\(key) is not set for \(entity)") }
                    clientOptions.output.show(SingleValueReport(found.value)) { $0.value + "\n" }
                }
            }
        }

        struct Set: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "set", abstract: "Set a value for all images.")
            @Argument(help: "global, client or client.NAME.") var entity: String
            @Argument(help: "The setting's name.") var key: String
            @Argument(help: "Its value.") var value: String
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws {
                do throws(RBDError) { try ImageSetting.check(key, value) } catch { throw CommandError(error) }
                try await clientOptions.withAdministration { try await $0.setImageSetting(key, to: value, of: entity) }
            }
        }

        struct Remove: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "remove", abstract: "Remove a value for all images.", aliases: ["rm"])
            @Argument(help: "global, client or client.NAME.") var entity: String
            @Argument(help: "The setting's name.") var key: String
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws {
                try await clientOptions.withAdministration { try await $0.setImageSetting(key, to: nil, of: entity) }
            }
        }
    }

    struct PoolConfig: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "pool", abstract: "Settings of all images of a pool.",
            subcommands: [List.self, Get.self, Set.self, Remove.self])

        struct List: AsyncParsableCommand, PoolTargetArguments {
            static let configuration = CommandConfiguration(
                commandName: "list", abstract: "Show the settings of a pool.", aliases: ["ls"])
            @Argument(help: "The pool's name.") var pool: Name
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws { try await SettingsOwner.pool(pool).list(clientOptions) }
        }

        struct Get: AsyncParsableCommand, PoolTargetArguments {
            static let configuration = CommandConfiguration(
                commandName: "get", abstract: "Show a value that is set for a pool.")
            @Argument(help: "The pool's name.") var pool: Name
            @Argument(help: "The setting's name.") var key: String
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws { try await SettingsOwner.pool(pool).show(key, clientOptions) }
        }

        struct Set: AsyncParsableCommand, PoolTargetArguments {
            static let configuration = CommandConfiguration(
                commandName: "set", abstract: "Set a value for a pool.")
            @Argument(help: "The pool's name.") var pool: Name
            @Argument(help: "The setting's name.") var key: String
            @Argument(help: "Its value.") var value: String
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws { try await SettingsOwner.pool(pool).set(key, to: value, clientOptions) }
        }

        struct Remove: AsyncParsableCommand, PoolTargetArguments {
            static let configuration = CommandConfiguration(
                commandName: "remove", abstract: "Remove a value of a pool.", aliases: ["rm"])
            @Argument(help: "The pool's name.") var pool: Name
            @Argument(help: "The setting's name.") var key: String
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws { try await SettingsOwner.pool(pool).set(key, to: nil, clientOptions) }
        }
    }

    struct ImageConfig: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "image", abstract: "Settings of one image.",
            subcommands: [List.self, Get.self, Set.self, Remove.self])

        struct List: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "list", abstract: "Show the settings of an image, and where each comes from.",
                aliases: ["ls"])
            @OptionGroup var target: ImageOptionsGroup
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws { try await SettingsOwner.image(try target.imageSpec).list(clientOptions) }
        }

        struct Get: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "get", abstract: "Show a value that is set for an image itself.")
            @OptionGroup var target: ImageArguments
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws {
                let (spec, arguments) = try target.split(["key"])
                try await SettingsOwner.image(spec).show(arguments[0], clientOptions)
            }
        }

        struct Set: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "set", abstract: "Set a value for an image.")
            @OptionGroup var target: ImageArguments
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws {
                let (spec, arguments) = try target.split(["key", "value"])
                try await SettingsOwner.image(spec).set(arguments[0], to: arguments[1], clientOptions)
            }
        }

        struct Remove: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "remove", abstract: "Remove a value of an image.", aliases: ["rm"])
            @OptionGroup var target: ImageArguments
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws {
                let (spec, arguments) = try target.split(["key"])
                try await SettingsOwner.image(spec).set(arguments[0], to: nil, clientOptions)
            }
        }
    }
}

/// The image or pool whose settings a command operates on.
private enum SettingsOwner {
    case image(ImageSpec)
    case pool(Name)

    var name: String {
        switch self {
        case .image(let spec): "image '\(spec)'"
        case .pool(let pool): "pool '\(pool)'"
        }
    }

    private struct Row: Report {
        var name: String
        var value: String
        /// `image`, `pool`, or `config` if it was not set.
        var source: String
    }

    /// Shows all settings that have an effect, and those set on the image or the pool, with the source of each.
    func list(_ clientOptions: ClientOptions) async throws {
        try await clientOptions.rbd { cluster in
            let (own, shared) = try await settings(in: cluster)
            let standard = ImageSetting.all.map { ($0.name, $0.standard) }
            let known = Dictionary(standard) { $1 }.merging(await Self.generalSettings(cluster)) { $1 }
            let names = Set(known.keys).union(own.keys).union(shared.keys).sorted()
            clientOptions.output.show(
                names.map { name in
                    if let value = own[name] { return Row(name: name, value: value, source: "image") }
                    if let value = shared[name] { return Row(name: name, value: value, source: "pool") }
                    return Row(name: name, value: known[name] ?? "", source: "config")
                }, as: XMLNames("config", "option")
            ) { rows in
                TextFormat.table(
                    [("Name", .left), ("Value", .left), ("Source", .left)], rows.map { [$0.name, $0.value, $0.source] })
            }
        }
    }

    /// Shows the value that was set for this image or pool itself.
    func show(_ key: String, _ clientOptions: ClientOptions) async throws {
        try await clientOptions.rbd { cluster in
            try ImageSetting.check(key)
            let (own, shared) = try await settings(in: cluster)
            let found = if case .image = self { own } else { shared }
            guard let value = found[key] else { throw CommandError(errno: ENOENT, "\(key) is not set for \(name)") }
            clientOptions.output.show(SingleValueReport(value)) { $0.value + "\n" }
        }
    }

    /// Changes a setting, or removes it if `value` is nil. Clients that have images open apply it immediately.
    func set(_ key: String, to value: String?, _ clientOptions: ClientOptions) async throws {
        // Errors that can be found without a cluster are reported before connecting.
        if let value { do throws(RBDError) { try ImageSetting.check(key, value) } catch { throw CommandError(error) } }
        try await clientOptions.rbd { cluster in
            switch self {
            case .image(let spec): try await cluster.images(in: spec.place).set(key, to: value, of: spec.image)
            case .pool(let pool):
                try await cluster.images(in: PoolSpec(pool: pool)).setForPool(key, to: value)
                for location in try await cluster.poolAndNamespaces(in: pool) {
                    try await cluster.images(in: location).notifyAllSettingsChanged()
                }
            }
            guard let value else { return }
            guard try ImageSetting.check(key, value) else {
                return clientOptions.output.printMessage("\(key) is kept for Ceph's clients: it has no effect here")
            }
            let (own, shared) = try await settings(in: cluster)
            let all = await Self.generalSettings(cluster).merging(shared) { $1 }.merging(own) { $1 }
            if let limit = ImageSetting.limit(of: key), ["0", nil].contains(all[limit]), value != "0" {
                clientOptions.output.printMessage("\(key) has no effect without \(limit), which is not set for \(name)")
            }
        }
    }

    /// The monitors' settings for all images; empty if there are none, or if the monitors refuse to return them.
    private static func generalSettings(_ cluster: Cluster) async -> [String: String] {
        let reply = try? await cluster.command(["config", "get"], arguments: ["who": "client"])
        guard let reply, reply.errno == 0, let all = try? [SettingReport](json: reply.output) else { return [:] }
        return Dictionary(all.filter { $0.name.hasPrefix("rbd_") }.map { ($0.name, $0.value) }) { $1 }
    }

    private func settings(in cluster: Cluster) async throws -> (own: [String: String], shared: [String: String]) {
        switch self {
        case .image(let spec):
            (
                try await cluster.images(in: spec.place).settings(of: spec.image),
                try await cluster.images(in: PoolSpec(pool: spec.pool)).poolSettings()
            )
        case .pool(let pool): ([:], try await cluster.images(in: PoolSpec(pool: pool)).poolSettings())
        }
    }
}

extension Administration {
    /// Changes a setting, or removes it if `value` is nil. Clients that have images open apply it immediately.
    fileprivate func setImageSetting(_ name: String, to value: String?, of entity: String) async throws(CommandError) {
        guard ["global", "client"].contains(entity) || entity.hasPrefix("client.") else {
            throw CommandError(errno: EINVAL, "'\(entity)' opens no images: give global, client or client.NAME")
        }
        var arguments = ["who": entity, "name": name]
        arguments["value"] = value
        output.printMessage(try await sendChange(value == nil ? "config rm" : "config set", arguments))
    }

    fileprivate func imageSettings(of entity: String) async throws(CommandError) -> [SettingReport] {
        let all: [SettingReport] = try await report("config get", ["who": entity])
        return all.filter { $0.name.hasPrefix("rbd_") }
    }
}
