import Protocol
import Storage
import Wire

/// Decodes the outputs of omap reads, and computes the bounds of key ranges.
enum Omap {
    /// Decodes a page of omap entries, and whether there are more.
    static func decodePage(_ output: Bytes) throws(WireError) -> (rows: [KeyValue], hasMore: Bool) {
        var reader = ByteReader(output)
        let rows = try reader.readArray(atMost: Int(OperationLimits.listing)) { r throws(WireError) in
            try KeyValue(from: &r)
        }
        return (rows, try reader.readBool())
    }

    /// Decodes the output of `getOmap`.
    static func decodeRows(in output: Bytes) throws(WireError) -> [KeyValue] {
        var reader = ByteReader(output)
        return try reader.readArray(atMost: Int(OperationLimits.listing)) { r throws(WireError) in
            try KeyValue(from: &r)
        }
    }

    /// A key before `key`, with no valid key in between. This relies on UTF-8 never containing 0xff.
    static func predecessor(_ key: Bytes) -> Bytes {
        guard let last = key.array.last, last > 0 else { return .empty }
        return Bytes(key.array.dropLast() + [last - 1, 0xff, 0xff])
    }

    /// A key after all names with this prefix. UTF-8 never contains 0xff.
    static func end(of prefix: Bytes) -> Bytes { Bytes(prefix.array + [0xff]) }
}
