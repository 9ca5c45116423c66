import Wire

/// A batch is a checksum, a length, and rows. A row is a key, and an optional value.
package enum Batch {
    package static func encode(_ rows: some Collection<(key: Bytes, value: Bytes?)>, capacity: Int) -> Bytes {
        let content = Bytes.encoding(capacity: capacity + 4) { w in
            w.writeArray(rows) { w, row in
                w.writeBytes(row.key)
                w.writeOptional(row.value) { $0.writeBytes($1) }
            }
        }
        return .encoding(capacity: content.count + 8) { w in
            w.writeU32(Checksum.crc32c(content))
            w.writeBytes(content)
        }
    }

    /// Adds the rows of all batches in an object to `rows`.
    package static func read(_ object: Bytes, into rows: inout [Bytes: Bytes?]) throws(WireError) {
        var reader = ByteReader(object)
        while reader.remaining > 0 {
            let checksum = try reader.readU32(), batch = try reader.readBytes(atMost: .max)
            guard checksum == Checksum.crc32c(batch) else { throw WireError("a batch has a wrong checksum") }
            var r = ByteReader(batch)
            for _ in 0..<(try r.readU32()) {
                let key = try r.readBytes(atMost: .max).compacted()
                rows.updateValue(
                    try r.readOptional { r throws(WireError) in try r.readBytes(atMost: .max).compacted() }, forKey: key
                )
            }
        }
    }
}
