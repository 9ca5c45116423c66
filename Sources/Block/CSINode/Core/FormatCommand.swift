import CSIVolumes

/// The call of `mkfs` for a new volume, without the device.
package struct FormatCommand: Hashable, Sendable {
    package let type: VolumeFileSystem
    package let words: [String]

    /// The `options` of the class come last, so they override ours. A blank volume needs no zeros, which would be stored.
    package init(_ type: VolumeFileSystem, options: String, isBlank: Bool) {
        self.type = type
        var given = options.split(whereSeparator: \.isWhitespace).map(String.init)
        guard type == .ext4 else {
            words = ["mkfs.xfs", "-q", "-f", "-K"] + given
            return
        }
        // Only the last `-E` counts.
        var extended = ["nodiscard", "lazy_journal_init=1"] + (isBlank ? ["assume_storage_prezeroed=1"] : [])
        while let index = given.firstIndex(where: { $0.hasPrefix("-E") }) {
            let word = given.remove(at: index)
            extended.append(word == "-E" && index < given.count ? given.remove(at: index) : String(word.dropFirst(2)))
        }
        // Without `-T`, a small volume would get small blocks, and keep them when it grows.
        let usage = given.contains { $0.hasPrefix("-T") } ? [] : ["-T", "default"]
        words = ["mkfs.ext4", "-q", "-F", "-m", "0", "-E", extended.joined(separator: ",")] + usage + given
    }
}
