import Wire

/// A period in which one site is the primary of an image. Its number rises whenever another site becomes the primary.
///
/// A voter stores the term of each forced promotion as a fence, and refuses all earlier terms from then on.
package struct SiteTerm: Hashable, Sendable, WireRecord {
    /// The global id of the image.
    package var image: UniqueID
    package var number: UInt64
    /// The cluster that is the primary.
    package var site: UniqueID
    /// True if the site ends the mirroring of the image. It then writes without votes, so no fence can stop it.
    package var isFinal: Bool

    package init(image: UniqueID, number: UInt64, site: UniqueID, isFinal: Bool = false) {
        (self.image, self.number, self.site, self.isFinal) = (image, number, site, isFinal)
    }

    /// Whether this term may write, given the image's fence.
    package func passes(_ fence: SiteTerm?) -> Bool {
        fence.map { number > $0.number || number == $0.number && site == $0.site } ?? true
    }

    package static func list(decoding bytes: Bytes) throws(WireError) -> [SiteTerm] {
        var reader = ByteReader(bytes)
        return try list(from: &reader)
    }

    static func list(from reader: inout ByteReader) throws(WireError) -> [SiteTerm] {
        try [SiteTerm](from: &reader, atMost: SiteLimits.images)
    }

    package init(fields: inout Fields<Self>) throws(WireError) {
        image = try fields.next(\.image)
        number = try fields.next(\.number)
        site = try fields.next(\.site)
        isFinal = try fields.next(\.isFinal)
    }
}

extension [SiteTerm] {
    var encoded: Bytes { .encoding { encode(into: &$0) } }
}
