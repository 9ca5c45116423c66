import Wire

/// The header's record of a client that has opened the image and not closed it.
package struct OpenHandleRecord: Hashable, Sendable {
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

    /// Earlier releases stored only the client, and wrote without a takeover.
    package init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        client = try reader.readU64()
        (mayHaveWritten, peers) = (true, [])
        guard reader.remaining > 0 else { return }
        mayHaveWritten = try reader.readBool()
        peers = [try reader.readString(atMost: OwnershipLimits.maxTextBytes)].filter { !$0.isEmpty }
        guard reader.remaining > 0 else { return }
        peers += try reader.readArray(atMost: OwnershipLimits.maxPeers) { r throws(WireError) in
            try r.readString(atMost: OwnershipLimits.maxTextBytes)
        }
        guard reader.remaining > 0 else { return }
        let number = try reader.readU64()
        (attachment, mayReopen) = (number == 0 ? nil : number, try reader.readBool())
        guard reader.remaining > 0 else { return }
        sharedDevice = DeviceConnection(device: try reader.readU64(), number: try reader.readU64())
    }

    /// The client comes first, because the earliest releases read only that. Later ones also read one peer.
    package var encoded: Bytes {
        .encoding { writer in
            writer.writeU64(client)
            writer.writeBool(mayHaveWritten)
            writer.writeString(peers.first ?? "")
            writer.writeArray(peers.dropFirst()) { $0.writeString($1) }
            guard attachment != nil || mayReopen || sharedDevice != nil else { return }
            writer.writeU64(attachment ?? 0)
            writer.writeBool(mayReopen)
            guard let sharedDevice else { return }
            writer.writeU64(sharedDevice.device)
            writer.writeU64(sharedDevice.number)
        }
    }
}
