import CSIVolumes
import CSIWire
import KernelMapping
import RBD

/// What its gateway says about a device.
package enum DeviceState: Hashable, Sendable {
    case served
    /// The attachment was removed, so writes fail.
    case detached
    /// Its pool is full, and writes wait.
    case waitingForSpace
    /// No gateway serves the image, so requests wait.
    case waiting(reason: String)
}

/// The kernel's devices.
package protocol NodeDevices: Sendable {
    func all() -> [MappedDevice]
    func map(_ id: VolumeID, named spec: ImageSpec, attachment: UInt64, isReadOnly: Bool) async throws -> MappedDevice
    /// Throws while the device is in use.
    func unmap(_ device: MappedDevice) async throws
    /// Fails all requests of the device. It disappears with its last user.
    func abort(_ device: MappedDevice) async throws
    func state(of device: MappedDevice, timeout: Duration) async -> DeviceState
    /// Returns true once writes of the device wait for space, and false when the task is cancelled.
    func waitUntilShortOfSpace(_ device: MappedDevice) async -> Bool
    /// Lets the device write a little to a full pool, for a while. False if it has used that up; nil without an answer.
    func openReserve(of device: MappedDevice) async -> Bool?
    /// The devices that are mounted for a process that was killed, but cannot end.
    func usedByKilledProcesses() async -> [MappedDevice]
    func waitForSize(_ size: UInt64, of device: MappedDevice) async throws
}

/// The programs that change file systems. One runs on a device at a time, even if the driver that started it has died.
package protocol NodeTools: Sendable {
    /// Overwrites whatever the device has. The file system is durable when this returns.
    func format(_ device: MappedDevice, _ command: FormatCommand) async throws
    /// What the superblock on the device says.
    func fileSystem(on device: MappedDevice) async throws -> VolumeFileSystem?

    /// Makes the file system fill its device.
    func grow(_ type: VolumeFileSystem, on device: MappedDevice, mountedAt path: String) async throws
    /// The reason, if the last `grow` has failed.
    func growthFailure(of device: MappedDevice) -> String?
    func waitUntilIdle(_ device: MappedDevice) async throws
}

/// The mounts of the node. Each of them appears in one step, with all its flags.
package protocol NodeMounts: Sendable {
    /// The form of an absolute path that `all` uses.
    func resolve(_ path: String) async throws -> String
    /// Of the mounts at one path, the last hides the others.
    func all() throws -> [NodeMount]
    func mount(_ device: MappedDevice, as type: VolumeFileSystem, at path: String, _ flags: MountFlags) async throws
    func bind(_ source: String, to path: String, _ flags: MountFlags) async throws
    func unmount(_ path: String) async throws
    /// Ends the mounts that other mount namespaces still have at a directory, which stays.
    func unmountCopies(at path: String) async throws
    /// Creates an empty directory or file, unless it exists.
    func createMountPoint(_ path: String, isDirectory: Bool) async throws
    /// Removes an empty directory or file, if it exists.
    func removeMountPoint(_ path: String) async throws
    /// Returns within seconds, even if the device waits.
    func statistics(of device: MappedDevice, mountedAt path: String) async -> FileSystemStatistics
}

package struct FileSystemStatistics: Sendable {
    package enum Fault: String, Sendable {
        case errors = "the file system has errors, and cannot grow: see the kernel's log, stop its pods, and check it"
        case timeout = "the file system does not answer: check the cluster's health"
    }

    /// Nil if the file system does not tell.
    package var usage: [VolumeUsage]?
    package var fault: Fault?

    package init(usage: [VolumeUsage]? = nil, fault: Fault? = nil) { (self.usage, self.fault) = (usage, fault) }
}
