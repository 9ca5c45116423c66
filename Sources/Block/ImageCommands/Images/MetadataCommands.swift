import ArgumentParser
import CommandSupport
import Glibc
import RBD
import Reports
import Wire

struct MetadataCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "image-meta", abstract: "Store keys and values with an image.",
        subcommands: [List.self, Get.self, Set.self, Remove.self])

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "Show the keys and values of an image.", aliases: ["ls"])
        @OptionGroup var target: ImageOptionsGroup
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let spec = try target.imageSpec
            try await clientOptions.images(in: spec.place) { images in
                let metadata = try await images.metadata(of: spec.image)
                let values = SingleValueReport(Dictionary(metadata.map { ($0.key, $0.value) }) { $1 })
                clientOptions.output.show(values, as: XMLNames("metadatas")) { _ in
                    guard !metadata.isEmpty else { return "There are 0 metadata on this image." }
                    let title =
                        metadata.count == 1
                        ? "There is 1 metadatum on this image:" : "There are \(metadata.count) metadata on this image:"
                    return title + "\n\n"
                        + TextFormat.table([("Key", .left), ("Value", .left)], metadata.map { [$0.key, $0.value] })
                }
            }
        }
    }

    struct Get: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "get", abstract: "Show the value of a key.")
        @OptionGroup var target: ImageArguments
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let (spec, arguments) = try target.split(["key"])
            try await clientOptions.images(in: spec.place) { images in
                let found = try await images.metadata(of: spec.image, beginningWith: arguments[0])
                guard let entry = found.first(where: { $0.key == arguments[0] }) else {
                    throw CommandError(errno: ENOENT, "image '\(spec)' has no metadata '\(arguments[0])'")
                }
                clientOptions.output.show(SingleValueReport(entry.value)) { $0.value + "\n" }
            }
        }
    }

    struct Set: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "set", abstract: "Set the value of a key.")
        @OptionGroup var target: ImageArguments
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let (spec, arguments) = try target.split(["key", "value"])
            try await clientOptions.images(in: spec.place) { images in
                try await images.setMetadata(arguments[0], to: arguments[1], of: spec.image)
                try await images.notifySettingsChanged(spec.image)
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove", abstract: "Remove a key with its value.", aliases: ["rm"])
        @OptionGroup var target: ImageArguments
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let (spec, arguments) = try target.split(["key"])
            try await clientOptions.images(in: spec.place) { images in
                try await images.removeMetadata(arguments[0], of: spec.image)
                try await images.notifySettingsChanged(spec.image)
            }
        }
    }
}
