import Wire

/// The notifications that Ceph clients exchange through an image's header, by their leading type number.
package enum CephNotice: UInt32, Sendable {
    case lockAcquired = 0
    case lockReleased = 1
    /// A client wants to change the image.
    case lockRequested = 2
    case headerUpdated = 3
    case progress = 4
    case complete = 5
    /// Writes must pause.
    case quiesce = 18
    case unquiesce = 19
    /// Any other number: a request that the image's owner carry out an operation.
    case operation = 0xffff_ffff

    /// Nil if the payload is not a Ceph notification.
    package init?(_ payload: Bytes) {
        var reader = ByteReader(payload)
        let number = try? reader.versioned("notice", supported: .max) { r, _ throws(WireError) in try r.readU32() }
        guard let number else { return nil }
        self = CephNotice(rawValue: number) ?? .operation
    }

    /// Announces that the header has changed.
    package static let headerChange = encoded(.headerUpdated)
    /// Announces that the image no longer has an owner.
    package static let lockRelease = encoded(.lockReleased)
    /// Asks the owner to give the image up.
    package static let lockRequest = encoded(.lockRequested)

    private static func encoded(_ notice: CephNotice) -> Bytes {
        .encoding { w in w.versioned(1) { $0.writeU32(notice.rawValue) } }
    }

    /// The owner's reply to a request: 0, or the error.
    package static func answer(errno: Int32) -> Bytes { .encoding { w in w.versioned(1) { $0.writeI32(-errno) } } }

    /// The errno in an owner's reply; nil if the payload is not such a reply.
    package static func errno(ofAnswer payload: Bytes) -> Int32? {
        var reader = ByteReader(payload)
        return try? reader.versioned("answer", supported: .max) { r, _ throws(WireError) in -(try r.readI32()) }
    }
}
