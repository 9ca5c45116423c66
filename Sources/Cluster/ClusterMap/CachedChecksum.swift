import Wire

/// The checksum of a part of a map, cached while the part does not change: the checksum of the whole map is needed with
/// every epoch. It does not affect whether two maps are equal.
struct CachedChecksum: Hashable, Sendable {
    private var sum: PartialChecksum?

    /// The checksum of what `encode` writes for the part.
    mutating func computeIfNeeded<Part>(_ part: Part, _ encode: (inout ByteWriter, Part) -> Void) -> PartialChecksum {
        if let sum { return sum }
        let new = PartialChecksum(Bytes.encoding(capacity: 4096) { encode(&$0, part) })
        sum = new
        return new
    }

    static func == (left: CachedChecksum, right: CachedChecksum) -> Bool { true }

    func hash(into hasher: inout Hasher) {}
}
