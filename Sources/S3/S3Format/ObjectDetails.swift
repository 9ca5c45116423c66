import Wire

/// An object's stored headers, user metadata and tags. They have their own omap entry, so that listings stay short.
public struct ObjectDetails: Hashable, Sendable {
    /// A header, such as `x-amz-meta-…`, with its name in lower case; or a tag.
    public struct Field: Hashable, Sendable {
        public var name: String
        public var value: String

        public init(_ name: String, _ value: String) { (self.name, self.value) = (name, value) }
    }

    /// The object's random key, encrypted with another one.
    public struct WrappedKey: Hashable, Sendable {
        /// The number of the cluster's master key; nil for a key of the client.
        public var masterKey: UInt32?
        /// The nonce, the ciphertext and its tag.
        public var sealed: Bytes

        public init(masterKey: UInt32?, sealed: Bytes) { (self.masterKey, self.sealed) = (masterKey, sealed) }
    }

    /// The headers, in response order.
    public var fields: [Field] = []
    /// Sorted by name.
    public var tags: [Field] = []
    /// Nil unless the content is encrypted.
    public var key: WrappedKey?
    /// For a dynamic large object: `CONTAINER/PREFIX` of its segments, percent-encoded.
    public var segmentPrefix: String?

    public init() {}

    /// Whether there is anything that version 1 cannot hold.
    public var isExtended: Bool { !tags.isEmpty || key != nil || segmentPrefix != nil }

    public init(decoding bytes: Bytes) throws(WireError) {
        guard !bytes.isEmpty else { return }
        var reader = ByteReader(bytes)
        let limit = S3FormatLimits.details
        func list(_ reader: inout ByteReader) throws(WireError) -> [Field] {
            try reader.readArray(atMost: limit) { r throws(WireError) in
                Field(try r.readString(atMost: limit), try r.readString(atMost: limit))
            }
        }
        self = try reader.versioned("an object's details", supported: 2) { r, version throws(WireError) in
            var details = ObjectDetails()
            details.fields = try list(&r)
            guard version >= 2 else { return details }
            details.tags = try list(&r)
            details.key = try r.readOptional { r throws(WireError) in
                WrappedKey(
                    masterKey: try r.readOptional { r throws(WireError) in try r.readU32() },
                    sealed: try r.readBytes(atMost: S3FormatLimits.text))
            }
            details.segmentPrefix = try r.readOptional { r throws(WireError) in try r.readString(atMost: limit) }
            return details
        }
    }

    /// Empty if there is nothing to store.
    public var encoded: Bytes {
        guard !fields.isEmpty || isExtended else { return .empty }
        func write(_ list: [Field], into writer: inout ByteWriter) {
            writer.writeArray(list) { writer, field in
                writer.writeString(field.name)
                writer.writeString(field.value)
            }
        }
        return .encoding { writer in
            writer.writeRecord(isExtended: isExtended) { writer in
                write(fields, into: &writer)
            } extension: { writer in
                write(tags, into: &writer)
                writer.writeOptional(key) { writer, key in
                    writer.writeOptional(key.masterKey) { $0.writeU32($1) }
                    writer.writeBytes(key.sealed)
                }
                writer.writeOptional(segmentPrefix) { $0.writeString($1) }
            }
        }
    }
}
