import Glibc

/// A Linux release, used to decide which kernel bugs are fixed.
package struct KernelVersion: Equatable, CustomStringConvertible {
    package var major: Int
    package var minor: Int
    package var patch: Int

    package var description: String { "\(major).\(minor).\(patch)" }

    /// Parses the kernel version. The first text determines the series, and the newest release of that series in any
    /// text wins. Distributions name their kernels after the first release of a series, and state the real release
    /// elsewhere.
    package init?(_ texts: [String]) {
        let found = texts.flatMap { text in
            text.split { !$0.isNumber && $0 != "." }.map { $0.split(separator: ".").compactMap { Int($0) } }
        }.filter { $0.count >= 3 }
        guard let first = found.first else { return nil }
        (major, minor) = (first[0], first[1])
        patch = found.filter { $0[0] == first[0] && $0[1] == first[1] }.map { $0[2] }.max() ?? 0
    }

    /// The running kernel.
    static var running: KernelVersion? {
        var names = utsname()
        guard uname(&names) == 0 else { return nil }
        var texts = [text(names.release), text(names.version)]
        // Ubuntu states the real release there.
        if let file = fopen("/proc/version_signature", "r") {
            defer { fclose(file) }
            var line = [CChar](repeating: 0, count: 256)
            if fgets(&line, Int32(line.count), file) != nil { texts.append(line.withUnsafeBytes(text)) }
        }
        return KernelVersion(texts)
    }

    private static func text<Field>(_ field: Field) -> String { Swift.withUnsafeBytes(of: field, text) }

    private static func text(_ bytes: UnsafeRawBufferPointer) -> String {
        String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
    }

    /// Whether btrfs may acknowledge durable writes of io_uring before they are on disk. Commit 8184620ae212 fixed that
    /// in 6.1, 6.0.8 and 5.15.78; the series in between had ended by then.
    package var losesWritesToBtrfs: Bool {
        switch (major, minor) {
        case (5, 15): patch < 78
        case (5, 16...): true
        case (6, 0): patch < 8
        default: false
        }
    }
}
