import Wire

/// An object's stored headers, user metadata and tags. They have their own omap entry, so that listings stay short.
public struct ObjectDetails: Hashable, Sendable, WireRecord {
    /// A header, such as `x-amz-meta-…`, with its name in lower case; or a tag.
    public struct Field: Hashable, Sendable, WireRecord {
        public var name: String
        public var value: String

        public init(_ name: String, _ value: String) { (self.name, self.value) = (name, value) }

        public init(fields: inout Fields<Self>) throws(WireError) {
            name = try fields.next(\.name, atMost: S3FormatLimits.details)
            value = try fields.next(\.value, atMost: S3FormatLimits.details)
        }
    }

    /// The object's random key, encrypted with another one.
    public struct WrappedKey: Hashable, Sendable, WireRecord {
        /// The number of the cluster's master key; nil for a key of the client.
        public var masterKey: UInt32?
        /// The nonce, the ciphertext and its tag.
        public var sealed: Bytes

        public init(masterKey: UInt32?, sealed: Bytes) { (self.masterKey, self.sealed) = (masterKey, sealed) }

        public init(fields: inout Fields<Self>) throws(WireError) {
            masterKey = try fields.next(\.masterKey)
            sealed = try fields.next(\.sealed, atMost: S3FormatLimits.text)
        }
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

    /// Details without content are stored as no bytes.
    public init(fields: inout Fields<Self>) throws(WireError) {
        guard fields.continues(if: { !$0.fields.isEmpty || $0.isExtended }) else { return }
        let version = try fields.versioned("an object's details", supported: 2) { .required($0.isExtended ? 2 : 1) }
        self.fields = try fields.next(\.fields, atMost: S3FormatLimits.details)
        guard version >= 2 else { return }
        tags = try fields.next(\.tags, atMost: S3FormatLimits.details)
        key = try fields.next(\.key)
        segmentPrefix = try fields.next(\.segmentPrefix, atMost: S3FormatLimits.details)
    }
}
