/// The byte range that a client requests.
struct ByteRange: Sendable {
    private let first: UInt64?
    private let last: UInt64?

    /// Nil unless the header is a single valid range. Anything else is treated like no header.
    init?(_ header: String?) {
        guard let header, header.lowercased().hasPrefix("bytes=") else { return nil }
        let ends = header.dropFirst("bytes=".count).split(separator: "-", omittingEmptySubsequences: false)
            .map { $0.filter { $0 != " " } }
        guard ends.count == 2, !(ends[0].isEmpty && ends[1].isEmpty) else { return nil }
        (first, last) = (UInt64(ends[0]), UInt64(ends[1]))
        guard ends[0].isEmpty || first != nil, ends[1].isEmpty || last != nil else { return nil }
        if let first, let last, first > last { return nil }
    }

    /// Whether both ends are given.
    var isWhole: Bool { first != nil && last != nil }

    /// Whether the range lies within content of this size.
    func isWithin(_ size: UInt64) -> Bool { last ?? 0 < size }

    /// The range, clamped to `size`. Throws InvalidRange if the result is empty.
    func range(of size: UInt64) throws(S3Error) -> Range<UInt64>? {
        let range: Range<UInt64>
        if let first {
            range = min(first, size)..<min(last.map { $0 == .max ? $0 : $0 + 1 } ?? size, size)
        } else {
            range = size - min(last ?? 0, size)..<size
        }
        guard !range.isEmpty else {
            var error = S3Error(.invalidRange, "The requested range is not satisfiable")
            error.fields = [("Content-Range", "bytes */\(size)")]
            throw error
        }
        return range
    }
}
