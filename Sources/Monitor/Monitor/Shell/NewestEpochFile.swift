import Glibc
import Wire

/// The newest epoch that may have been published, in a small file next to the store of maps.
///
/// RocksDB mistakes a damaged record in its log for the end of the log after a crash. It then opens successfully,
/// without everything after that record. The monitor would create different epochs under numbers that are already
/// known. This file records how far its maps must reach.
///
/// It has two blocks, written alternately, so that an interrupted write leaves the previous one intact. Each begins
/// with the epoch's CRC-32C and the epoch, both u32.
final class NewestEpochFile {
    private let path: String
    private let descriptor: Int32
    private var isSecondNext = false

    private static let blockSize = 4096

    /// Creates the file if necessary, and records `epoch`. This writes both blocks, so that their space is allocated
    /// even if the file system becomes full, and a later flush has to write nothing else.
    init(_ path: String, _ epoch: Epoch) throws(MonitorError) {
        self.path = path
        descriptor = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw .system("cannot use \(path)", errno) }
        for _ in 0..<2 { try writeEpoch(epoch) }
    }

    deinit { if descriptor >= 0 { close(descriptor) } }

    /// Records an epoch, durable when this returns.
    func writeEpoch(_ epoch: Epoch) throws(MonitorError) {
        let number = Bytes.encoding(capacity: 4) { $0.writeU32(epoch.rawValue) }
        let block = Bytes.encoding(capacity: Self.blockSize) { writer in
            writer.writeU32(Checksum.crc32c(number))
            writer.writeRaw(number)
            writer.writeRaw(Bytes(repeating: 0, count: Self.blockSize - 8))
        }
        let offset = off_t(isSecondNext ? Self.blockSize : 0)
        let written = block.withUnsafeBytes { pwrite(descriptor, $0.baseAddress, $0.count, offset) }
        guard written == block.count, fdatasync(descriptor) == 0 else { throw .system("cannot write \(path)", errno) }
        isSecondNext.toggle()
    }

    /// The epoch in the file at `path`; nil without a file, or if both blocks are damaged.
    static func readEpoch(_ path: String) -> Epoch? {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        return [0, blockSize].compactMap { offset -> Epoch? in
            var block = [UInt8](repeating: 0, count: 8)
            guard pread(descriptor, &block, block.count, off_t(offset)) == block.count else { return nil }
            let bytes = Bytes(block)
            var reader = ByteReader(bytes)
            guard let checksum = try? reader.readU32(), let epoch = try? reader.readU32(),
                Checksum.crc32c(bytes[4..<8]) == checksum
            else { return nil }
            return Epoch(epoch)
        }.max()
    }
}
