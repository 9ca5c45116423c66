import ArgumentParser
import CommandSupport
import RBD
import Reports
import Wire

struct DisconnectCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "disconnect", abstract: "Drop one client of a gateway: close its connections to an image.",
        discussion: """
            Give the image, and the client as `rbd status` names it: ADDRESS:PORT, an address for all its connections, or \
            the id of a process. A client that reconnects by itself is not kept out.
            """)
    @OptionGroup var target: ImageArguments
    @OptionGroup var clientOptions: ClientOptions

    func run() async throws {
        let (spec, arguments) = try target.split(["client"])
        try await clientOptions.images(in: spec.place) { images in
            let dropped = try await images.dropClient(arguments[0], of: spec.image)
            clientOptions.output.show(dropped, as: XMLNames("clients", "client")) {
                $0.map { "dropped \(ImageSpec.displayName($0))\n" }.joined()
            }
        }
    }
}

extension Images {
    /// The names of the gateways' clients that use a snapshot, or the image itself, for a warning; nil if there are none.
    func clientNames(
        of info: ImageInfo, at snapshot: ImageSnapshot? = nil,
        where isMeant: (ServedClients.Client) -> Bool = { _ in true }
    ) async -> String? {
        let names = await clients(of: info, at: { $0 == snapshot?.id }, where: isMeant)
        return names.isEmpty ? nil : names.prefix(8).joined(separator: ", ") + (names.count > 8 ? " and others" : "")
    }

    /// The gateways' clients that use one of these snapshots. Nil stands for the image itself.
    func clients(
        of info: ImageInfo, at isUsed: (SnapID?) -> Bool, where isMeant: (ServedClients.Client) -> Bool = { _ in true }
    ) async -> [String] {
        let sessions = ((try? await ImageClients(store).servedClients(of: info)) ?? []).filter { isUsed($0.snapshot) }
        return sessions.flatMap(\.clients).filter(isMeant).map { ImageSpec.displayName($0.name) }.sorted()
    }
}
