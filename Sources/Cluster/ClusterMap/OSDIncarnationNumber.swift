import Wire

/// The number that identifies one process of an OSD.
///
/// Its upper half stands for the kernel's boot id and the OSD's directory. Only one process at a time can lock that
/// directory. So a later process with the same upper half proves that the earlier one has ended. The same address and
/// the same key prove nothing, because a cloned host has both.
package enum OSDIncarnationNumber {
    /// `lock` identifies the directory within the kernel.
    package static func make(bootID: String, lock: (device: UInt64, inode: UInt64), random: UInt32) -> UInt64 {
        UInt64(Checksum.crc32c(Bytes("\(bootID) \(lock.device) \(lock.inode)"))) << 32 | UInt64(random)
    }

    package static func shareLock(_ one: UInt64, _ other: UInt64) -> Bool { one >> 32 == other >> 32 }
}
