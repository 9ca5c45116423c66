import Wire

/// What a request of an `Image` does.
enum ImageRequestKind {
    case read
    case write(Bytes)
    /// Zeros that take no space.
    case discard
    /// Zeros that are allocated, so that later writes there cannot run out of space.
    case provision
    /// An extent query. With `isOne`, only the first extent is needed.
    case map(ImageQuery, isOne: Bool)

    var isRead: Bool { if case .read = self { true } else { false } }
    var isChange: Bool {
        switch self {
        case .read, .map: false
        case .write, .discard, .provision: true
        }
    }

    /// True for a discard or write-zeroes request, which may need millions of parts although it carries no data.
    var isClearing: Bool {
        switch self {
        case .read, .write, .map: false
        case .discard, .provision: true
        }
    }
}

/// The zeros that the parts of `ImageRequestKind.provision` share.
struct ZeroBuffer {
    private var bytes = Bytes.empty

    mutating func take(_ count: Int) -> Bytes {
        if bytes.count < count { bytes = Bytes(repeating: 0, count: count) }
        return bytes[0..<count]
    }
}
