import ArgumentParser
import CommandSupport
import Glibc
import Protocol
import Reports
import Storage
import Wire

/// Commands of `rados` on the attributes of objects.
extension RadosCommand {
    struct ListAttributes: RadosPoolCommand {
        static let configuration = CommandConfiguration(
            commandName: "listxattr", abstract: "Show the names of an object's attributes.")
        @Argument(help: "The object.") var object: String
        @OptionGroup var options: PoolOptions

        func run(in rados: RadosAdministration) async throws {
            let attributes = try await rados.run("getting xattr set", object) { pool, name in
                try await pool.allAttributes(of: name)
            }
            rados.output.show(attributes.map(\.name)) { $0.map { "\($0)\n" }.joined() }
        }
    }

    struct GetAttribute: RadosPoolCommand {
        static let configuration = CommandConfiguration(
            commandName: "getxattr", abstract: "Show the value of an attribute.")
        @Argument(help: "The object.") var object: String
        @Argument(help: "The attribute's name.") var name: Name
        @OptionGroup var options: PoolOptions

        /// Writes the value unchanged.
        func run(in rados: RadosAdministration) async throws {
            let value = try await rados.run("getting xattr", object, name) {
                try await $0.perform([.getAttribute(name: name)], on: $1).first ?? .empty
            }
            try LocalFile.write(value, to: "-")
        }
    }

    struct SetAttribute: RadosPoolCommand {
        static let configuration = CommandConfiguration(commandName: "setxattr", abstract: "Set an attribute.")
        @Argument(help: "The object.") var object: String
        @Argument(help: "The attribute's name.") var name: Name
        @Argument(help: "Its value; standard input without one.") var value: String?
        @OptionGroup var options: PoolOptions

        func run(in rados: RadosAdministration) async throws {
            let limit = StorageLimits.attributeValue
            let bytes = try value.map { Bytes($0) } ?? LocalFile.read("-", atMost: limit, what: "an attribute")
            guard name.utf8.count <= StorageLimits.attributeName, bytes.count <= limit else {
                throw rados.failure("setting xattr", object, name, errno: E2BIG)
            }
            try await rados.run("setting xattr", object, name) {
                try await $0.perform([.setAttribute(name: name, value: bytes)], on: $1)
            }
        }
    }

    struct RemoveAttribute: RadosPoolCommand {
        static let configuration = CommandConfiguration(commandName: "rmxattr", abstract: "Remove an attribute.")
        @Argument(help: "The object.") var object: String
        @Argument(help: "The attribute's name.") var name: Name
        @OptionGroup var options: PoolOptions

        /// Fails with ENODATA if the object does not have the attribute.
        func run(in rados: RadosAdministration) async throws {
            try await rados.run("removing xattr", object, name) {
                try await $0.perform([.getAttribute(name: name), .removeAttribute(name: name)], on: $1)
            }
        }
    }
}

/// Commands of `rados` on the omaps of objects.
extension RadosCommand {
    /// An omap key, with its value in hexadecimal.
    private struct Entry: Report {
        var key: String
        var hex: String

        init(_ key: String, _ value: Bytes) { (self.key, hex) = (key, HexDump.digits(value)) }
    }

    struct ListKeys: RadosPoolCommand {
        static let configuration = CommandConfiguration(
            commandName: "listomapkeys", abstract: "Show the keys of an object's map.")
        @Argument(help: "The object.") var object: String
        @OptionGroup var options: PoolOptions

        func run(in rados: RadosAdministration) async throws {
            let entries = try await rados.readOmapEntries("getting omap keys", object)
            rados.output.show(entries.map { String($0.key) }) { _ in
                entries.map { HexDump.key($0.key) + "\n" }.joined()
            }
        }
    }

    struct ListValues: RadosPoolCommand {
        static let configuration = CommandConfiguration(
            commandName: "listomapvals", abstract: "Show the keys and values of an object's map.")
        @Argument(help: "The object.") var object: String
        @OptionGroup var options: PoolOptions

        func run(in rados: RadosAdministration) async throws {
            let entries = try await rados.readOmapEntries("getting omap vals", object)
            rados.output.show(entries.map { Entry(String($0.key), $0.value) }) { _ in
                entries.map { "\(HexDump.key($0.key))\n\(HexDump.value($0.value))\n" }.joined()
            }
        }
    }

    struct GetValue: RadosPoolCommand {
        static let configuration = CommandConfiguration(
            commandName: "getomapval", abstract: "Show the value of a key of an object's map.")
        @Argument(help: "The object.") var object: String
        @Argument(help: "The key.") var key: String
        @Argument(help: "A file to write it to, - for standard output.") var file: String?
        @OptionGroup var options: PoolOptions

        func run(in rados: RadosAdministration) async throws {
            let found = try await rados.run("getting omap value", object, key) { pool, name in
                try RadosAdministration.decode(
                    try await pool.perform([.getOmap(keys: [Bytes(key)])], on: name).first, 1
                ) { r throws(WireError) in try KeyValue(from: &r) }
            }
            guard let entry = found.first else {
                throw CommandError(
                    errno: RadosAdministration.status, "No such key: \(rados.poolName)/\(object)/\(key)")
            }
            if let file { return try LocalFile.write(entry.value, to: file) }
            rados.output.show(Entry(key, entry.value)) { _ in HexDump.value(entry.value) }
        }
    }

    struct SetValue: RadosPoolCommand {
        static let configuration = CommandConfiguration(
            commandName: "setomapval", abstract: "Set a key of an object's map.")
        @Argument(help: "The object.") var object: String
        @Argument(help: "The key.") var key: String
        @Argument(help: "Its value; standard input without one.") var value: String?
        @Option(help: "A file that has the value.") var inputFile: String?
        @OptionGroup var options: PoolOptions

        func run(in rados: RadosAdministration) async throws {
            let bytes: Bytes
            switch (value, inputFile) {
            case (let value?, nil): bytes = Bytes(value)
            case (nil, let file):
                bytes = try LocalFile.read(file ?? "-", atMost: StorageLimits.omapValue, what: "a value")
            default: throw CommandError(errno: EINVAL, "the value is given twice: give it, or --input-file")
            }
            guard key.utf8.count <= StorageLimits.omapKey, bytes.count <= StorageLimits.omapValue else {
                throw rados.failure("setting omap value", object, key, errno: E2BIG)
            }
            try await rados.run("setting omap value", object, key) {
                try await $0.perform([.setOmap(entries: [KeyValue(Bytes(key), bytes)])], on: $1)
            }
        }
    }

    struct RemoveKey: RadosPoolCommand {
        static let configuration = CommandConfiguration(
            commandName: "rmomapkey", abstract: "Remove a key of an object's map.")
        @Argument(help: "The object.") var object: String
        @Argument(help: "The key.") var key: String
        @OptionGroup var options: PoolOptions

        /// A missing key is not an error.
        func run(in rados: RadosAdministration) async throws {
            try await rados.run("removing omap key", object, key) {
                try await $0.perform([.assertExists, .removeOmap(keys: [Bytes(key)])], on: $1)
            }
        }
    }

    struct ClearMaps: DestructiveRadosCommand {
        static let configuration = CommandConfiguration(
            commandName: "clearomap", abstract: "Remove all keys of objects' maps.")
        @Argument(help: "The objects.") var objects: [String]
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var options: PoolOptions

        func losses(in rados: RadosAdministration) async throws -> [Plan.Item] {
            try await rados.items("omap", of: objects, for: "clearing omap keys")
        }

        func perform(in rados: RadosAdministration) async throws {
            for object in objects {
                try await rados.run("clearing omap keys", object) {
                    try await $0.perform([.assertExists, .clearOmap], on: $1)
                }
            }
        }
    }
}
