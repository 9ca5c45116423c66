import Wire

/// For each attachment of an NVMe host, the session that has last claimed the right to write.
package struct ActivePaths: Hashable, Sendable {
    private var clients: [UInt64: UInt64] = [:]
    /// True once all readers of a clone have seen that there are entries, and so no longer cache which blocks it owns.
    package var areKnownToReaders = false

    package init() {}

    package var isEmpty: Bool { clients.isEmpty }

    /// The client instance, by the number of the attachment.
    package subscript(attachment: UInt64) -> UInt64? {
        get { clients[attachment] }
        set { clients[attachment] = newValue }
    }

    /// Drops the entries of removed attachments.
    package mutating func prune(to attachments: ImageAttachments) {
        clients = clients.filter { attachments[$0.key] != nil }
        if isEmpty { areKnownToReaders = false }
    }

    package init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("active paths of an image", supported: 1) { r, _ throws(WireError) in
            let entries = try r.readArray(atMost: OwnershipLimits.maxAttachments) { r throws(WireError) in
                (try r.readU64(), try r.readU64())
            }
            var paths = ActivePaths()
            (paths.clients, paths.areKnownToReaders) = (Dictionary(entries) { $1 }, try r.readBool())
            return paths
        }
    }

    /// The value of `ImageNaming.activePaths`.
    package var encoded: Bytes {
        .encoding { writer in
            writer.versioned(1) { w in
                w.writeArray(clients.sorted { $0.key < $1.key }) { w, entry in
                    w.writeU64(entry.key)
                    w.writeU64(entry.value)
                }
                w.writeBool(areKnownToReaders)
            }
        }
    }
}
