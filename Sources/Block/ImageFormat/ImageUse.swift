import Protocol
import Wire

/// What one of Ceph's clients has done with an image at one OSD, since it was connected there. Our own clients count for
/// themselves (`ImageStatistics`).
package struct ImageUse: Hashable, Sendable {
    /// An image, as far as the names of its data objects tell.
    package struct Image: Hashable, Sendable {
        /// The pool that has its header.
        package var pool: PoolID
        package var namespace: Name
        package var id: String

        package init(pool: PoolID, namespace: Name, id: String) {
            (self.pool, self.namespace, self.id) = (pool, namespace, id)
        }
    }

    /// Which image.
    package var image: Image
    /// The client instance.
    package var client: UInt64
    /// What it has done. A request of the client that concerns several objects counts once for each.
    package var statistics = ImageStatistics()
    /// The slowest of its requests in the last minutes. An OSD does not know how large the objects of an image are, so their
    /// offsets are those of an image with the largest ones, see `place`.
    package var slowest: [SlowRequest] = []

    package init(of image: Image, by client: UInt64) { (self.image, self.client) = (image, client) }

    private static let largest = UInt64(FormatLimits.order.upperBound)

    /// The offset by which `slowest` names a byte of an object.
    package static func offset(of byte: UInt64, in object: UInt64) -> UInt64 { object << largest | byte }

    /// The object that such an offset names, and the byte in it.
    package static func place(of offset: UInt64) -> (object: UInt64, byte: UInt64) {
        (offset >> largest, offset & (1 << largest - 1))
    }
}

/// What an OSD tells of the images that Ceph's clients use. Monitors pass it on unread, to those who know the names of images.
package struct ImageUseReport: Hashable, Sendable {
    /// Who tells it.
    package var osd: OSDID
    /// When, in microseconds of its own clock.
    package var time: UInt64
    /// All images in use.
    package var uses: [ImageUse]

    package init(_ uses: [ImageUse], by osd: OSDID, at time: UInt64) {
        (self.osd, self.time, self.uses) = (osd, time, uses)
    }

    package init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("the use of images", supported: 1) { r, _ throws(WireError) in
            let (osd, time) = (OSDID(try r.readI32()), try r.readU64())
            let uses = try r.readArray(atMost: FormatLimits.imageUses) { r throws(WireError) in
                try ImageUse(from: &r)
            }
            return ImageUseReport(uses, by: osd, at: time)
        }
    }

    package var encoded: Bytes {
        .encoding { writer in
            writer.versioned(1) { w in
                w.writeI32(osd.rawValue)
                w.writeU64(time)
                w.writeArray(uses) { $1.encode(into: &$0) }
            }
        }
    }
}

extension ImageUse {
    fileprivate init(from reader: inout ByteReader) throws(WireError) {
        image = Image(
            pool: PoolID(try reader.readI64()), namespace: try reader.readName(atMost: FormatLimits.namespaceBytes),
            id: try reader.readString(atMost: FormatLimits.idBytes))
        client = try reader.readU64()
        statistics = try ImageStatistics(decoding: try reader.readBytes(atMost: FormatLimits.useBytes))
        slowest = try SlowRequest.decode(try reader.readBytes(atMost: FormatLimits.useBytes))
    }

    fileprivate func encode(into writer: inout ByteWriter) {
        writer.writeI64(image.pool.rawValue)
        writer.writeName(image.namespace)
        writer.writeString(image.id)
        writer.writeU64(client)
        writer.writeBytes(statistics.encoded)
        writer.writeBytes(SlowRequest.encode(slowest))
    }
}
