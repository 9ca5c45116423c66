import Wire

/// The identifier that the kernel stores with a device. It holds everything needed to reconnect the device, so there is
/// no state file that could be lost or belong to another device. The kernel refuses a new connection that presents a
/// different identifier.
package struct BackendIdentifier: Hashable, Sendable {
    /// Cluster, pool, image and snapshot, by ids that are never reused, unlike names.
    package var identity: String
    /// The gateways that serve the image.
    package var gateways: GatewayList
    /// The export's name when it was mapped: `pool/[namespace/]image[@snap]`.
    package var export: String
    /// Nil for a device that an earlier release has mapped.
    package var claim: DeviceClaim?

    package init(identity: String, gateways: GatewayList, export: String, claim: DeviceClaim? = nil) {
        self.claim = claim
        self.identity = identity
        self.gateways = gateways
        self.export = export
    }

    /// The prefix of identifiers in this form. `udev/nacre-device-name` also reads them.
    private static let versionPrefix = "nacre1"

    /// The text that the kernel stores. Earlier releases ignore the claim, just as they ignore a snapshot name.
    package var text: String { "\(Self.versionPrefix) \(identity) \(gateways) \(export)\(claim?.stored ?? "")" }

    /// Reads what the kernel shows. Nil for a device of another program.
    package init?(_ text: String) {
        let parts = text.split(separator: " ", maxSplits: 3, omittingEmptySubsequences: false)
        guard parts.count == 4, parts[0] == Self.versionPrefix, !parts[1].isEmpty, !parts[3].isEmpty,
            let gateways = GatewayList(String(parts[2]))
        else { return nil }
        let (export, claim) = DeviceClaim.split(String(parts[3]))
        self.init(identity: String(parts[1]), gateways: gateways, export: export, claim: claim)
    }

    /// The export name that selects exactly this image, whatever it is called now. It includes `client` if the client
    /// identifies itself to several gateways.
    package func exactExport(for client: String? = nil) -> String {
        let path = export.split(atByte: "@", omittingEmptySubsequences: false)[0]
            .split(atByte: "/", omittingEmptySubsequences: false)
        return "@\(identity)" + (client.map { "#\($0)" } ?? "") + (path.count == 3 ? "/\(path[1])" : "")
    }

    /// Whether the identifier is short enough for the kernel to show all of it.
    package var fits: Bool { text.utf8.count <= MappingLimits.identifierBytes }
}
