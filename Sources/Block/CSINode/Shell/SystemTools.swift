import CSIVolumes
import CSupport
import CommandSupport
import GRPC
import Glibc
import KernelMapping
import Synchronization

/// Runs the programs of e2fsprogs and xfsprogs.
///
/// Each inherits a locked descriptor of its device. If it outlives the driver, the next driver waits for that lock, and
/// the kernel does not give the device's number to another volume.
final class SystemTools: NodeTools {
    private let growthFailures = Mutex<[UInt32: (backend: BackendIdentifier, reason: String)]>([:])

    /// BLKDISCARD
    private static let discard: UInt = 0x1277
    private static let discardBytes = 1 << 20

    func format(_ device: MappedDevice, _ command: FormatCommand) async throws {
        try await withLock(on: device) { [self] file in
            try run(command.words + [device.path], for: command.type, holding: file)
            guard fsync(file) == 0 else { throw RPCError.system(errno, "cannot format \(device.path)") }
            if let block = Superblock(file), block.type == .xfs { Self.discardZeros(in: block.xfsLog, of: device) }
        }
    }

    /// `mkfs.xfs` writes a log of 64 MiB or more. A discarded range reads as zeros too, and takes no space.
    private static func discardZeros(in range: Range<Int>, of device: MappedDevice) {
        let file = open(device.path, O_RDWR | O_CLOEXEC)
        guard file >= 0 else { return }
        defer { close(file) }
        let zeros = [UInt8](repeating: 0, count: discardBytes)
        var data = zeros
        for offset in stride(from: range.lowerBound, through: range.upperBound - discardBytes, by: discardBytes)
        where pread(file, &data, discardBytes, offset) == discardBytes && memcmp(data, zeros, discardBytes) == 0 {
            var extent = (UInt64(offset), UInt64(discardBytes))
            guard ioctl(file, discard, &extent) == 0 else { return }
        }
    }

    func fileSystem(on device: MappedDevice) async throws -> VolumeFileSystem? {
        try await withLock(on: device) { file in
            guard let block = Superblock(file) else { throw RPCError.system(errno, "cannot read \(device.path)") }
            return block.type
        }
    }

    func grow(_ type: VolumeFileSystem, on device: MappedDevice, mountedAt path: String) async throws {
        let command =
            switch type {
            case .ext4: ["resize2fs", device.path]
            case .xfs: ["xfs_growfs", path]
            }
        do {
            try await withLock(on: device) { [self] file in
                // resize2fs refuses features that are newer than itself, even if it has nothing to do.
                if type == .ext4, Superblock(file)?.isExt4(filling: lseek(file, 0, SEEK_END)) == true { return }
                try run(command, for: type, holding: file)
            }
            growthFailures.withLock { $0[device.number] = nil }
        } catch let error as RPCError {
            growthFailures.withLock { $0[device.number] = (device.backend, error.message) }
            throw error
        }
    }

    func growthFailure(of device: MappedDevice) -> String? {
        growthFailures.withLock { $0[device.number] }.flatMap { $0.backend == device.backend ? $0.reason : nil }
    }

    func waitUntilIdle(_ device: MappedDevice) async throws { try await withLock(on: device) { _ in } }

    private func withLock<Output: Sendable>(
        on device: MappedDevice, _ work: @escaping @Sendable (Int32) throws -> Output
    ) async throws -> Output {
        try await onOwnThread {
            let file = open(device.path, O_RDONLY | O_CLOEXEC)
            guard file >= 0 else { throw RPCError.system(errno, "cannot open \(device.path) in the host's /dev") }
            defer { close(file) }
            guard retrying(while: EWOULDBLOCK, { flock(file, LOCK_EX | LOCK_NB) }) == 0 else {
                throw RPCError(.aborted, "another program has locked \(device.path): try again later")
            }
            guard DeviceTable().current(device) != nil else {
                throw RPCError(.aborted, "\(device.path) was unmapped meanwhile: try again")
            }
            return try work(file)
        }
    }

    private func run(_ command: [String], for type: VolumeFileSystem, holding file: Int32) throws(RPCError) {
        // The program would inherit SwiftNIO's sockets, and the kubelet would not notice the end of the driver.
        _ = nacre_close_files_on_exec()
        guard let end = Subprocess.run(command, reading: file, textLimit: 4096) else {
            let package = type == .xfs ? "xfsprogs" : "e2fsprogs"
            throw RPCError(.internal, "there is no program \(command[0]): install \(package)")
        }
        guard end.status != 0 else { return }
        // The reason comes first. A usage or a geometry may follow.
        let reason = end.text.split(whereSeparator: \.isNewline).prefix(2).joined(separator: "; ")
        throw RPCError(.internal, "\(command[0]) has failed with status \(end.status): \(reason)")
    }
}
