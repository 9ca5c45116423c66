import CSIWire
import GRPC
import RBD

package enum VolumeFileSystem: String, CaseIterable, Sendable {
    case ext4, xfs

    /// A size from which `mkfs` makes a file system with a journal.
    package var minimumBytes: UInt64 { self == .xfs ? 300 << 20 : 16 << 20 }
}

/// A supported way to use a volume.
package struct VolumeUse: Hashable, Sendable {
    /// The parameter of a class, and the attribute of its volumes, with further arguments for `mkfs`.
    package static let formatOptionsKey = "mkfsOptions"

    /// What a new volume gets; nil for raw block.
    package let fileSystem: VolumeFileSystem?
    package let isReadOnly: Bool
    /// True if several nodes write.
    package let isShared: Bool

    /// Throws INVALID_ARGUMENT for a capability that no volume has.
    package init(_ capability: VolumeCapability) throws(RPCError) {
        guard capability.accessMode != .multiNodeSingleWriter else {
            throw RPCError(
                .invalidArgument, "a volume cannot have a writer and readers on other nodes: choose another access mode"
            )
        }
        isReadOnly = capability.accessMode.isReadOnly
        isShared = capability.accessMode == .multiNodeMultiWriter
        guard case .mount(let options) = capability.accessType else {
            fileSystem = nil
            return
        }
        fileSystem = options.fsType.isEmpty ? .ext4 : VolumeFileSystem(rawValue: options.fsType)
        guard fileSystem != nil else {
            throw RPCError(
                .invalidArgument,
                "file system '\(ImageSpec.displayName(options.fsType))' is not supported: give ext4 or xfs")
        }
        guard !isShared else {
            throw RPCError(
                .invalidArgument,
                "only one node can write to ext4 or XFS: use volumeMode Block, or Nacre's shared files through ceph-csi"
            )
        }
    }

    /// True for the keys that Kubernetes adds to parameters and contexts. They only describe its own objects.
    package static func isInformational(_ key: String) -> Bool {
        key.hasPrefix("csi.storage.k8s.io/") || key == "storage.kubernetes.io/csiProvisionerIdentity"
    }

    /// Throws INVALID_ARGUMENT for unknown attributes of a volume.
    package static func checkContext(_ context: [String: String]) throws(RPCError) {
        guard let key = context.keys.filter({ !isInformational($0) && $0 != formatOptionsKey }).min() else { return }
        throw RPCError(.invalidArgument, "volume attribute '\(ImageSpec.displayName(key))' is unknown: remove it")
    }
}
