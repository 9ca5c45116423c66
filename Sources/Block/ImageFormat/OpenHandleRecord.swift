import Wire

/// The header's record of a client that has opened the image and not closed it.
package struct OpenHandleRecord: Hashable, Sendable, WireRecord {
    /// The client instance.
    package var client: UInt64
    /// True if the client may have sent writes. For a client that takes over before writing, this is false until it has
    /// owned the image.
    package var mayHaveWritten: Bool
    /// The peers that use the image through this client.
    package var peers: [String]
    /// The number of the attachment under which the client writes.
    package var attachment: UInt64?
    /// True if the client may reopen the image as a new instance, because a command blocklisted it only to stop its
    /// in-flight requests.
    package var mayReopen = false
    /// Set if the client serves one connection of a device to a shared image.
    package var sharedDevice: DeviceConnection?

    package init(
        client: UInt64, mayHaveWritten: Bool, peers: [String], attachment: UInt64? = nil,
        sharedDevice: DeviceConnection? = nil
    ) {
        self.sharedDevice = sharedDevice
        (self.client, self.mayHaveWritten, self.peers, self.attachment) = (client, mayHaveWritten, peers, attachment)
    }

    /// True for a Ceph client whose key permits writes. `peers` then holds only the client's name. Such a client writes
    /// only while it owns the image, unless the image has no `exclusive-lock`.
    package var isOfCeph: Bool { peers.first.map(CephClientName.matches) ?? false }

    /// The client comes first, because the earliest releases store and read only that. They wrote without a takeover.
    /// Later ones also read one peer.
    package init(fields: inout Fields<Self>) throws(WireError) {
        client = try fields.next(\.client)
        (mayHaveWritten, peers) = (true, [])
        guard fields.continues() else { return }
        mayHaveWritten = try fields.next(\.mayHaveWritten)
        let first = try fields.derived(String.self, atMost: OwnershipLimits.maxTextBytes) { $0.peers.first ?? "" }
        if !first.isEmpty { peers = [first] }
        guard fields.continues() else { return }
        peers += try fields.next(
            \.otherPeers, atMost: OwnershipLimits.maxPeers, eachAtMost: OwnershipLimits.maxTextBytes)
        guard fields.continues(if: { $0.attachment != nil || $0.mayReopen || $0.sharedDevice != nil }) else { return }
        let number = try fields.derived(UInt64.self) { $0.attachment ?? 0 }
        attachment = number == 0 ? nil : number
        mayReopen = try fields.next(\.mayReopen)
        guard fields.continues(if: { $0.sharedDevice != nil }) else { return }
        sharedDevice = DeviceConnection(
            device: try fields.next(present: \.sharedDevice?.device),
            number: try fields.next(present: \.sharedDevice?.number))
    }

    private var otherPeers: [String] { Array(peers.dropFirst()) }
}
