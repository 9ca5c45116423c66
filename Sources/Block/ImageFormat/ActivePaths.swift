import Wire

/// For each attachment of an NVMe host, the session that has last claimed the right to write.
package struct ActivePaths: Hashable, Sendable, WireRecord {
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

    /// The value of `ImageNaming.activePaths`.
    package init(fields: inout Fields<Self>) throws(WireError) {
        try fields.versioned("active paths of an image")
        clients = try fields.next(\.clients, atMost: OwnershipLimits.maxAttachments)
        areKnownToReaders = try fields.next(\.areKnownToReaders)
    }
}
