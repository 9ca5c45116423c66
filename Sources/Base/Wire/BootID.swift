import Glibc

/// Identifies the running kernel. It changes with each boot, and differs between the clones of a machine.
package enum BootID {
    /// Nil if the kernel does not tell.
    package static let current: String? = {
        var text = [UInt8](repeating: 0, count: 36)
        let file = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return nil }
        defer { close(file) }
        return read(file, &text, text.count) == text.count ? String(decoding: text, as: UTF8.self) : nil
    }()
}
