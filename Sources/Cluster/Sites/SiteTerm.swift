import Wire

/// A period in which one site is the primary of an image. Its number rises whenever another site becomes the primary.
///
/// A voter stores the term of each forced promotion as a fence, and refuses all earlier terms from then on.
package struct SiteTerm: Hashable, Sendable {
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
        try reader.readArray(atMost: SiteLimits.images) { r throws(WireError) in
            SiteTerm(
                image: try UniqueID(from: &r), number: try r.readU64(), site: try UniqueID(from: &r),
                isFinal: try r.readBool())
        }
    }
}

extension [SiteTerm] {
    var encoded: Bytes {
        .encoding { writer in
            writer.writeArray(self) { w, term in
                term.image.encode(into: &w)
                w.writeU64(term.number)
                term.site.encode(into: &w)
                w.writeBool(term.isFinal)
            }
        }
    }
}
