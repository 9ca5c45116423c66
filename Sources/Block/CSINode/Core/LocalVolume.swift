import CSIVolumes
import GRPC
import KernelMapping
import RBD

/// The devices and mounts that a volume has on this node at one moment.
struct LocalVolume {
    private let id: VolumeID
    /// Those of all attachments. A device without one is an administrator's, and is left alone.
    let devices: [MappedDevice]
    private let allMounts: [NodeMount]
    private let mappedNumbers: Set<UInt32>

    init(_ id: VolumeID, devices all: [MappedDevice], mounts: [NodeMount]) {
        let identity = id.identity.description
        self.id = id
        devices = all.filter { $0.backend.identity == identity && $0.attachment != nil }
        allMounts = mounts
        mappedNumbers = Set(all.map(\.number))
    }

    func devices(of attachment: UInt64?) -> [MappedDevice] { devices.filter { $0.attachment == attachment } }

    func mounts(of devices: [MappedDevice]) -> [NodeMount] {
        allMounts.filter { mount in devices.contains { $0.number == mount.device } }
    }

    /// The mount at a path, if it belongs to this volume.
    func mount(at path: String) -> (mount: NodeMount, device: MappedDevice)? {
        guard let mount = topMount(at: path), let device = devices.first(where: { $0.number == mount.device }) else {
            return nil
        }
        return (mount, device)
    }

    func isMountPoint(_ path: String) -> Bool { topMount(at: path) != nil }

    /// True if something else is mounted at the path. The file of a device that is no longer mapped does not count.
    func isTaken(_ path: String) -> Bool {
        guard let top = topMount(at: path), mount(at: path) == nil else { return false }
        return top.device.map(mappedNumbers.contains) ?? true
    }

    func requireNotTaken(_ path: String) throws(RPCError) {
        guard isTaken(path) else { return }
        throw RPCError(.alreadyExists, "something other than volume \(id) is mounted at \(path): give another path")
    }

    private func topMount(at path: String) -> NodeMount? { allMounts.last { $0.path == path } }
}

extension VolumeID {
    /// Nil for a device that is not a volume's.
    init?(of device: MappedDevice) {
        guard device.attachment != nil, let identity = ImageIdentity(device.backend.identity),
            let spec = try? ImageSpec(parsing: device.backend.export)
        else { return nil }
        self.init(identity: identity, namespace: spec.place.namespace)
    }
}

extension MappedDevice {
    var attachment: UInt64? { backend.claim?.attachment }
}
