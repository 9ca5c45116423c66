import CSIVolumes
import Glibc

/// The beginning of a device, where ext4 and XFS describe themselves.
struct Superblock {
    private var bytes = [UInt8](repeating: 0, count: 2048)
    private static let ext4Start = 1024

    /// Nil if the device cannot be read.
    init?(_ device: Int32) {
        let count = bytes.count
        guard pread(device, &bytes, count, 0) == count else { return nil }
    }

    /// Each `mkfs` erases the other's magic number.
    var type: VolumeFileSystem? {
        bytes.starts(with: "XFSB".utf8) ? .xfs : ext4(0x38, 2) == 0xef53 ? .ext4 : nil
    }

    func isExt4(filling size: Int) -> Bool {
        // s_feature_incompat, s_blocks_count_lo and _hi, and s_log_block_size.
        let is64Bit = ext4(0x60) & 0x80 != 0
        return ext4(0x4) | (is64Bit ? ext4(0x150) << 32 : 0) == size >> (10 + ext4(0x18))
    }

    /// The bytes of the log, in a file system that `mkfs.xfs` has just made.
    var xfsLog: Range<Int> {
        // sb_blocksize, sb_logstart, sb_agblocks, sb_agblklog and sb_logblocks.
        let (blockSize, start, groupBlocks, bits) = (xfs(4), xfs(48, 8), xfs(84), xfs(124, 1))
        let first = (start >> bits) * groupBlocks + start & (1 << bits - 1)
        return start == 0 ? 0..<0 : Int(first * blockSize)..<Int((first + xfs(96)) * blockSize)
    }

    private func ext4(_ offset: Int, _ count: Int = 4) -> UInt64 {
        bytes[(Self.ext4Start + offset)...].prefix(count).reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    private func xfs(_ offset: Int, _ count: Int = 4) -> UInt64 {
        bytes[offset...].prefix(count).reduce(0) { $0 << 8 | UInt64($1) }
    }
}
