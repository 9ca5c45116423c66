import ArgumentParser
import CSIVolumes
import CommandSupport
import Glibc
import ImageCommands
import RBD
import Reports

package struct CSIVolumeIDCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "volume-id", abstract: "Print the volumeHandle of an existing image.")
    @Argument(help: ArgumentHelp("The image, as [pool/[namespace/]]image.", valueName: "image")) var imageSpec: String
    @OptionGroup var clientOptions: ClientOptions

    private struct Handle: Report { var id: String }

    package init() {}

    package func run() async throws {
        try await clientOptions.rbd { cluster in
            let spec = try ImageSpec(parsing: imageSpec)
            guard spec.snapshot == nil else {
                throw CommandError(errno: EINVAL, "'\(spec)' is a snapshot: give its image, and append @NAME to the id")
            }
            let (images, info) = try await cluster.images(in: spec.place).leading(to: spec.image)
            let id = try await VolumeFinder(cluster).id(of: info, in: images.store)
            clientOptions.output.show(Handle(id: "\(id)"), as: XMLNames("volume")) { $0.id }
        }
    }
}
