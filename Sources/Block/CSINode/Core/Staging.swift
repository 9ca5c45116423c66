import CSIVolumes
import CSIWire
import GRPC

/// How a call wants a volume to be staged.
struct Staging: Sendable {
    let id: VolumeID
    let attachment: UInt64
    let path: String
    let use: VolumeUse
    let flags: MountFlags
    let formatOptions: String

    init(
        _ volumeID: String, at path: String, _ capability: VolumeCapability, publishContext: [String: String],
        volumeContext: [String: String]
    ) throws {
        self.path = path
        use = try VolumeUse(capability)
        try VolumeUse.checkContext(volumeContext)
        formatOptions = volumeContext[VolumeUse.formatOptionsKey] ?? ""
        switch capability.accessType {
        case .block: flags = try MountFlags([])
        case .mount(let options):
            guard options.group.isEmpty else {
                throw RPCError(.invalidArgument, "a volume cannot be mounted for a group: omit volume_mount_group")
            }
            flags = try MountFlags(options.flags)
        }
        id = try VolumeID(existing: volumeID)
        guard publishContext.count == 1, let text = publishContext[PublishContext.attachment], let number = UInt64(text)
        else {
            throw RPCError(
                .invalidArgument,
                "the publish context must have only the number '\(PublishContext.attachment)': "
                    + "pass the one that ControllerPublishVolume has returned")
        }
        attachment = number
    }
}
