import Wire

/// What the header says of someone who has opened the image and not closed it.
package struct OpenerRecord: Hashable, Sendable {
    /// The run of the client.
    package var client: UInt64
    /// It may have sent changes. One that asks before its first change has not until it owned the image.
    package var mayHaveWritten: Bool
    /// Who use the image through it.
    package var peers: [String]

    package init(client: UInt64, mayHaveWritten: Bool, peers: [String]) {
        (self.client, self.mayHaveWritten, self.peers) = (client, mayHaveWritten, peers)
    }

    /// True for a client of Ceph's with a key that may write; its name is the only peer. It writes only while it owns
    /// the image, unless the image has no `exclusive-lock`.
    package var isOfCeph: Bool { peers.first.map(CephClientName.isOne) ?? false }

    /// Earlier versions wrote the client alone, and asked nobody before they changed something.
    package init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        client = try reader.readU64()
        (mayHaveWritten, peers) = (true, [])
        guard reader.remaining > 0 else { return }
        mayHaveWritten = try reader.readBool()
        peers = [try reader.readString(atMost: OwnershipLimits.text)].filter { !$0.isEmpty }
        guard reader.remaining > 0 else { return }
        peers += try reader.readArray(atMost: OwnershipLimits.peers) { r throws(WireError) in
            try r.readString(atMost: OwnershipLimits.text)
        }
    }

    /// Begins with the client, which is all that the earliest versions read; later ones read one peer, too.
    package var encoded: Bytes {
        .encoding { writer in
            writer.writeU64(client)
            writer.writeBool(mayHaveWritten)
            writer.writeString(peers.first ?? "")
            writer.writeArray(peers.dropFirst()) { $0.writeString($1) }
        }
    }
}
