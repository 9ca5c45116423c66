import Wire

/// What Ceph's clients tell each other by way of an image's header, by the number that it begins with.
package enum CephNotice: UInt32, Sendable {
    case lockAcquired = 0
    case lockReleased = 1
    /// A client wants to change the image.
    case lockRequested = 2
    case headerUpdated = 3
    case progress = 4
    case complete = 5
    /// Nothing may be written for a moment.
    case quiesce = 18
    case unquiesce = 19
    /// Any other number: the owner of the image is to do something.
    case operation = 0xffff_ffff

    /// Nil for what is no notice of Ceph's.
    package init?(_ payload: Bytes) {
        var reader = ByteReader(payload)
        let number = try? reader.versioned("notice", supported: .max) { r, _ throws(WireError) in try r.readU32() }
        guard let number else { return nil }
        self = CephNotice(rawValue: number) ?? .operation
    }

    /// Tells that the header has changed.
    package static let headerChange = encoded(.headerUpdated)
    /// Tells that the image has no owner any more.
    package static let lockRelease = encoded(.lockReleased)
    /// Asks the owner to give the image up.
    package static let lockRequest = encoded(.lockRequested)

    private static func encoded(_ notice: CephNotice) -> Bytes {
        .encoding { w in w.versioned(1) { $0.writeU32(notice.rawValue) } }
    }

    /// The answer to what the owner of the image is asked for: 0, or why it does not do it.
    package static func answer(errno: Int32) -> Bytes { .encoding { w in w.versioned(1) { $0.writeI32(-errno) } } }

    /// What the owner has answered; nil if this is no such answer.
    package static func errno(ofAnswer payload: Bytes) -> Int32? {
        var reader = ByteReader(payload)
        return try? reader.versioned("answer", supported: .max) { r, _ throws(WireError) in -(try r.readI32()) }
    }
}
