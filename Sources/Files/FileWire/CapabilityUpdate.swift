import CephWire
import FileFormat
import Wire

package enum CapabilityOperation: UInt32 {
    case grant = 0
    case revoke = 1
    case update = 5
    case flush = 7
    case flushed = 8
    case snapshotFlush = 9
    case snapshotFlushed = 10
}

/// A client's report on a capability: the rights that it still uses, and the fields that it has changed.
package struct CapabilityUpdate {
    package var tid: UInt64
    package var operation: CapabilityOperation?
    package var inode: InodeNumber
    package var grant = Grant()
    /// Says which groups of fields the client has changed.
    package var dirty: Rights
    package var follows: UInt64
    /// The client has received acknowledgements for all flushes with a lower tid.
    package var oldestFlush: UInt64
    /// The client's values. Only the fields that `dirty` covers are valid.
    package var fields = Inode(mode: 0, uid: 0, gid: 0, time: 0)

    package init(_ message: CephMessage) throws(WireError) {
        var r = ByteReader(message.front)
        (tid, operation, inode) = (
            message.tid, CapabilityOperation(rawValue: try r.readU32()), InodeNumber(try r.readU64())
        )
        _ = try r.readU64()
        (grant.id, grant.sequence, grant.issueSequence) = (try r.readU64(), try r.readU32(), try r.readU32())
        (grant.rights, grant.wanted) = (Rights(rawValue: try r.readU32()), Rights(rawValue: try r.readU32()))
        dirty = Rights(rawValue: try r.readU32())
        _ = try r.readU32()
        follows = try r.readU64()
        let realmBytes = try r.readU32()
        (fields.uid, fields.gid, fields.mode) = (try r.readU32(), try r.readU32(), try r.readU32())
        _ = try r.readRaw(4 + 4 + 8)
        (fields.size, grant.limit) = (try r.readU64(), try r.readU64())
        // Skip the truncation size and sequence, which Linux does not set.
        _ = try r.readRaw(8 + 4)
        (fields.modified, fields.accessed, fields.changed) = (
            try r.readCephTime(), try r.readCephTime(), try r.readCephTime()
        )
        _ = try r.readRaw(28)
        fields.timeWarp = try r.readU32()
        _ = try r.readRaw(Int(realmBytes))
        // Locks, inline data and the barrier.
        _ = (try r.readBytes(atMost: .max), try r.readU64(), try r.readBytes(atMost: .max), try r.readU32())
        oldestFlush = try r.readU64()
        // The caller and the namespace.
        _ = (try r.readU64(), try r.readBytes(atMost: .max))
        (fields.created, fields.changeCount) = (try r.readCephTime(), try r.readU64())
    }

    /// Tells the client that its changes are durable. The client ignores the inode's fields in this message.
    package func acknowledgement(barrier: UInt32) -> CephMessage {
        var view = InodeView(
            inode, fields, in: Subvolume(id: inode.range, group: "", name: "", created: 0), dataPool: PoolID(0))
        view.grant = grant
        return view.message(
            operation == .snapshotFlush ? .snapshotFlushed : .flushed, barrier: barrier, replyingTo: self)
    }
}

extension InodeView {
    /// A capability message with the inode's current fields. The client sends no object request until it has the epoch
    /// `barrier`.
    package func message(_ operation: CapabilityOperation, barrier: UInt32, replyingTo update: CapabilityUpdate? = nil)
        -> CephMessage
    {
        let front = Bytes.encoding(capacity: 320) { w in
            w.writeU32(operation.rawValue)
            w.writeU64(number.rawValue)
            w.writeU64(subvolume.root.rawValue)
            w.writeU64(grant.id)
            w.writeU32(grant.sequence)
            w.writeU32(grant.issueSequence)
            w.writeU32(grant.rights.rawValue)
            w.writeU32(grant.wanted.rawValue)
            w.writeU32(update?.dirty.rawValue ?? 0)
            w.writeU32(0)
            w.writeU64(update?.follows ?? 0)
            w.writeU32(0)
            w.writeU32(inode.uid)
            w.writeU32(inode.gid)
            w.writeU32(inode.mode)
            w.writeU32(links)
            // Extended attributes travel only in replies.
            w.writeZeros(4 + 8)
            w.writeU64(inode.size)
            w.writeU64(grant.limit)
            w.writeU64(inode.truncateSize)
            w.writeU32(inode.truncateSequence)
            w.writeCephTime(inode.modified)
            w.writeCephTime(inode.accessed)
            w.writeCephTime(inode.changed)
            encodeLayout(into: &w)
            w.writeU32(inode.timeWarp)
            // No locks, and no inline data.
            w.writeU32(0)
            w.writeU64(.max)
            w.writeU32(0)
            w.writeU32(barrier)
            w.writeZeros(8 + 4 + 4)
            w.writeName(namespace)
            w.writeCephTime(inode.created)
            w.writeU64(inode.changeCount)
            w.writeU32(0)
            w.writeU64(inode.files)
            w.writeU64(inode.subdirectories)
        }
        return CephMessage(.capability, tid: update?.tid ?? 0, version: 11, front: front)
    }
}

/// A client has dropped an inode with its capability.
package struct CapabilityRelease {
    package var inode: InodeNumber
    package var id: UInt64
    package var sequence: UInt32

    package static func list(in message: CephMessage) throws(WireError) -> [CapabilityRelease] {
        var reader = ByteReader(message.front)
        return try reader.readArray(atMost: .max) { r throws(WireError) in
            let (inode, id, _) = (InodeNumber(try r.readU64()), try r.readU64(), try r.readU32())
            return CapabilityRelease(inode: inode, id: id, sequence: try r.readU32())
        }
    }
}
