import ArgumentParser
import CommandSupport
import RBD

extension RBDCommand {
    struct Feature: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "feature", abstract: "Change the features of an image.",
            subcommands: [Enable.self, Disable.self])

        struct FeatureArguments: ParsableArguments {
            @OptionGroup var target: ImageArguments
            @OptionGroup var clientOptions: ClientOptions
            func run(isOn: Bool) async throws {
                let (spec, arguments) = try target.split(["feature"], orMore: true)
                let features = try NewImage.parseFeatures(named: arguments)
                try await clientOptions.images(in: spec.place) {
                    try await $0.setFeatures(features, isOn, of: spec.image)
                }
            }
        }

        struct Enable: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "enable", abstract: "Enable exclusive-lock, so that one client writes at a time.")
            @OptionGroup var arguments: FeatureArguments
            func run() async throws { try await arguments.run(isOn: true) }
        }

        struct Disable: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "disable", abstract: "Disable exclusive-lock or deep-flatten.")
            @OptionGroup var arguments: FeatureArguments
            func run() async throws { try await arguments.run(isOn: false) }
        }
    }
}
