import CephWire
import FileFormat
import Wire

/// Opens, renews or closes a session.
package struct SessionMessage {
    package enum Operation: UInt32 {
        case requestOpen = 0
        case open = 1
        case requestClose = 2
        case close = 3
        case requestRenewal = 4
        case renewed = 5
        case recall = 7
        case reject = 11
    }

    package var operation: Operation?
    package var sequence: UInt64
    /// For a recall: how many inodes the client should keep.
    package var capabilityLimit: UInt32 = 0
    package var metadata: [String: String] = [:]

    /// The CephFS feature bits of this server: the legacy release bits, versioned replies, and multi-message
    /// reconnects. Other features would change the wire format.
    private static let features: UInt64 = 0x13ff

    package init(_ operation: Operation, sequence: UInt64 = 0) {
        (self.operation, self.sequence) = (operation, sequence)
    }

    package init(_ message: CephMessage) throws(WireError) {
        var r = ByteReader(message.front)
        (operation, sequence) = (Operation(rawValue: try r.readU32()), try r.readU64())
        _ = try r.readRaw(8 + 4 + 4)
        guard message.version >= 2, operation == .requestOpen else { return }
        let pairs = try r.readArray(atMost: 64) { r throws(WireError) in
            (String(try r.readBytes(atMost: 256)), String(try r.readBytes(atMost: 4096)))
        }
        metadata = Dictionary(pairs) { $1 }
    }

    package var message: CephMessage {
        let isLong = operation == .open || operation == .reject
        let front = Bytes.encoding { w in
            w.writeU32(operation?.rawValue ?? 0)
            w.writeU64(sequence)
            w.writeU64(0)
            w.writeU32(capabilityLimit)
            w.writeU32(0)
            guard isLong else { return }
            w.writeArray(metadata) { w, pair in
                w.writeString(pair.key)
                w.writeString(pair.value)
            }
            w.writeLengthPrefixed { $0.writeU64(Self.features) }
        }
        return CephMessage(.session, version: isLong ? 3 : 1, front: front)
    }
}

/// The message in which a client reports its capabilities and locks to a new server after a takeover.
package struct Reconnect {
    package struct Claim {
        package var inode: InodeNumber
        package var grant = Grant()
        package var locks: [FileLock] = []
    }

    package var claims: [Claim]
    /// True if another such message follows.
    package var hasMore = false

    package init(_ message: CephMessage) throws(WireError) {
        guard message.version >= 2 else { throw WireError("a reconnect of version \(message.version)") }
        let data = message.data.joined
        var reader = ByteReader(data)
        claims = try reader.readArray(atMost: .max) { r throws(WireError) in
            let claim = Claim(inode: InodeNumber(try r.readU64()))
            // Linux sends version 2 for a session that was not open yet. Its records have no header.
            guard message.version > 2 else { return try Self.read(claim, from: &r) }
            return try r.versioned("capability", supported: 2) { r, _ throws(WireError) in
                try Self.read(claim, from: &r)
            }
        }
        hasMore = message.version >= 5 && reader.remaining > 0 && data[data.count - 1] != 0
    }

    private static func read(_ empty: Claim, from r: inout ByteReader) throws(WireError) -> Claim {
        var claim = empty
        _ = try r.readBytes(atMost: .max)
        claim.grant.id = try r.readU64()
        (claim.grant.wanted, claim.grant.rights) = (
            Rights(rawValue: try r.readU32()), Rights(rawValue: try r.readU32())
        )
        _ = try r.readRaw(8 + 8)
        var locks = ByteReader(try r.readBytes(atMost: .max))
        for isWholeFile in [false, true] where locks.remaining > 0 {
            for var lock in try locks.readArray(atMost: .max, FileLock.init(from:)) where lock.kind != .unlocked {
                lock.isWholeFile = isWholeFile
                claim.locks.append(lock)
            }
        }
        return claim
    }
}
