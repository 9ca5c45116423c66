import Protocol
import Wire

/// One Ceph client's I/O on an image at one OSD, since it connected there. Nacre clients keep their own counters
/// (`ImageStatistics`).
package struct ImageUse: Hashable, Sendable {
    /// An image, as identified by the names of its data objects.
    package struct Image: Hashable, Sendable {
        /// The pool of the image's header.
        package var pool: PoolID
        package var namespace: Name
        package var id: String

        package init(pool: PoolID, namespace: Name, id: String) {
            (self.pool, self.namespace, self.id) = (pool, namespace, id)
        }
    }

    package var image: Image
    /// The client instance.
    package var client: UInt64
    /// A client request that spans several objects counts once for each.
    package var statistics = ImageStatistics()
    /// The client's slowest requests in the last minutes. An OSD does not know an image's object size, so the offsets
    /// assume the largest size, see `locate`.
    package var slowest: [SlowRequest] = []

    package init(of image: Image, by client: UInt64) { (self.image, self.client) = (image, client) }

    private static let maxOrder = UInt64(FormatLimits.order.upperBound)

    /// The offset that `slowest` uses for a byte of an object.
    package static func offset(of byte: UInt64, in object: UInt64) -> UInt64 { object << maxOrder | byte }

    /// Decodes an offset of `slowest` into an object number and an offset in that object.
    package static func locate(of offset: UInt64) -> (object: UInt64, byte: UInt64) {
        (offset >> maxOrder, offset & (1 << maxOrder - 1))
    }
}

/// An OSD's report on the images that Ceph clients use. Monitors forward it undecoded to clients, which know the image
/// names.
package struct ImageUseReport: Hashable, Sendable, WireRecord {
    /// The reporting OSD.
    package var osd: OSDID
    /// The time of the report, in microseconds of the OSD's clock.
    package var time: UInt64
    /// All images in use.
    package var uses: [ImageUse]

    package init(_ uses: [ImageUse], by osd: OSDID, at time: UInt64) {
        (self.osd, self.time, self.uses) = (osd, time, uses)
    }

    package init(fields: inout Fields<Self>) throws(WireError) {
        try fields.versioned("the use of images")
        osd = try fields.next(\.osd)
        time = try fields.next(\.time)
        uses = try fields.next(\.uses, atMost: FormatLimits.imageUses)
    }
}

extension ImageUse: WireRecord {
    package init(fields: inout Fields<Self>) throws(WireError) {
        image = Image(
            pool: try fields.next(\.image.pool),
            namespace: try fields.next(\.image.namespace, atMost: FormatLimits.namespaceBytes),
            id: try fields.next(\.image.id, atMost: FormatLimits.idBytes))
        client = try fields.next(\.client)
        statistics = try fields.next(embedded: \.statistics, atMost: FormatLimits.maxImageUseBytes)
        slowest = try fields.next(\.slowest) { reader throws(WireError) in
            try SlowRequest.decode(try reader.readBytes(atMost: FormatLimits.maxImageUseBytes))
        } write: { writer, requests in
            writer.writeBytes(SlowRequest.encode(requests))
        }
    }
}
