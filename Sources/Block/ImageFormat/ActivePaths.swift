import Wire

/// For each attachment of an NVMe host, the session that has last claimed the right to write. An entry stays until the
/// host disconnects cleanly.
package struct ActivePaths: Hashable, Sendable {
    private var clients: [UInt64: UInt64] = [:]

    package init() {}

    /// The client instance, by the number of the attachment.
    package subscript(attachment: UInt64) -> UInt64? {
        get { clients[attachment] }
        set { clients[attachment] = newValue }
    }

    /// Drops the entries of removed attachments.
    package mutating func prune(to attachments: ImageAttachments) {
        clients = clients.filter { attachments[$0.key] != nil }
    }

    package init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        let entries = try reader.versioned("active paths of an image", supported: 1) { r, _ throws(WireError) in
            try r.readArray(atMost: OwnershipLimits.maxAttachments) { r throws(WireError) in
                (try r.readU64(), try r.readU64())
            }
        }
        clients = Dictionary(entries) { $1 }
    }

    /// The value of `ImageNaming.activePaths`.
    package var encoded: Bytes {
        .encoding { writer in
            writer.versioned(1) { w in
                w.writeArray(clients.sorted { $0.key < $1.key }) { w, entry in
                    w.writeU64(entry.key)
                    w.writeU64(entry.value)
                }
            }
        }
    }
}
