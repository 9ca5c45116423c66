import Protocol
import Storage
import Wire

/// The output of `listOmap`.
package struct OmapPage {
    package let entries: [KeyValue]
    package let hasMore: Bool

    package init(decoding output: Bytes, atMost limit: UInt32 = ImageLimits.listing) throws(WireError) {
        var reader = ByteReader(output)
        entries = try reader.readArray(atMost: Int(limit)) { r throws(WireError) in try KeyValue(from: &r) }
        hasMore = try reader.readBool()
    }

    /// The key after which the next page begins; nil for the last page.
    package var continuation: Bytes? { hasMore ? entries.last?.key : nil }
}

extension [KeyValue] {
    /// Decodes the output of `getOmap`.
    package init(decoding output: Bytes, atMost limit: Int) throws(WireError) {
        var reader = ByteReader(output)
        self = try reader.readArray(atMost: limit) { r throws(WireError) in try KeyValue(from: &r) }
    }
}

extension [Watcher] {
    /// Decodes the output of `listWatchers`.
    init(decoding output: Bytes) throws(WireError) {
        var reader = ByteReader(output)
        self = try reader.readArray(atMost: OperationLimits.watchers) { r throws(WireError) in try Watcher(from: &r) }
    }
}

extension [ObjectOperation] {
    /// The steps that set an omap key, and fail with ECANCELED unless its value is `old`.
    package static func swap(_ key: Bytes, from old: Bytes?, to new: Bytes, after first: Self = []) -> Self {
        first + [.compareOmap(key: key, expected: old), .setOmap(entries: [KeyValue(key, new)])]
    }

    /// The steps that replace the header entry of a snapshot, unless it has changed.
    package static func swap(_ old: ImageSnapshot, to new: ImageSnapshot, after first: Self = []) -> Self {
        swap(ImageNaming.snapshotKey(old.id), from: old.encoded, to: new.encoded, after: first)
    }
}
