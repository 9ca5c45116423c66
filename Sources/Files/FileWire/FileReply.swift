import CephWire
import FileFormat
import Glibc
import Wire

/// The fields of a capability in a message.
package struct Grant {
    package var id: UInt64 = 0
    package var sequence: UInt32 = 0
    /// The sequence of the last reply with this capability.
    package var issueSequence: UInt32 = 0
    package var rights: Rights = []
    package var wanted: Rights = []
    /// The file offset up to which the client may write.
    package var limit: UInt64 = 0
    /// If false, a Linux client must ask the server before it opens the file for writing.
    package var isAuthoritative = true

    package init() {}
}

/// The totals of a directory tree: `ceph.dir.rbytes`, `rfiles` and `rsubdirs`.
package struct RecursiveTotals {
    package var bytes: UInt64 = 0
    package var files: UInt64 = 0
    /// Includes the top directory.
    package var directories: UInt64 = 0

    package init() {}
}

/// An inode, together with the additional data that replies and capability messages need.
package struct InodeView {
    package var number: InodeNumber
    package var inode: Inode
    package var subvolume: Subvolume
    package var dataPool: PoolID
    /// Nil for the live file system.
    package var snapshot: Subvolume.Snapshot?
    /// Only for the root of a subvolume.
    package var usage: Usage?
    /// The recursive totals; nil unless the client has requested them.
    package var totals: RecursiveTotals?
    /// The current time, or that of the snapshot. Directories report it as `rctime`, because the server does not track
    /// changes below them. So backup programs never skip a changed directory.
    package var time: UInt64 = 0
    package var grant = Grant()

    package init(_ number: InodeNumber, _ inode: Inode, in subvolume: Subvolume, dataPool: PoolID) {
        (self.number, self.inode, self.subvolume, self.dataPool) = (number, inode, subvolume, dataPool)
    }

    /// A placeholder for the root of a subvolume on another rank. Its version is 0, so clients keep their cached
    /// fields. It has no capability, so they ask the owning rank before they use it.
    package init(stubOf assignment: RankAssignment, dataPool: PoolID) {
        var inode = Inode(mode: S_IFDIR | 0o700, uid: 0, gid: 0, time: 0)
        (inode.version, inode.attributesVersion) = (0, 0)
        var subvolume = Subvolume(id: assignment.id, group: assignment.group, name: assignment.name, created: 0)
        subvolume.namespace = assignment.namespace
        (subvolume.quotaBytes, subvolume.quotaFiles) = (assignment.summary.quotaBytes, assignment.summary.quotaFiles)
        self.init(assignment.root, inode, in: subvolume, dataPool: dataPool)
        grant.isAuthoritative = false
    }

    package var isStub: Bool { inode.version == 0 }

    private var isRoot: Bool { number == subvolume.root }

    /// Only files and the roots of subvolumes have a layout. Other directories inherit it.
    private var hasLayout: Bool { inode.isRegular || isRoot }

    var links: UInt32 { subvolume.isRemoved ? 0 : inode.links }

    var namespace: Name { hasLayout ? subvolume.namespace : "" }

    func encodeLayout(into w: inout ByteWriter) {
        guard hasLayout else { return w.writeZeros(28) }
        w.writeU32(UInt32(FileLimits.objectSize))
        w.writeU32(1)
        w.writeU32(UInt32(FileLimits.objectSize))
        w.writeZeros(12)
        w.writeU32(UInt32(truncatingIfNeeded: dataPool.rawValue))
    }

    package func encode(into writer: inout ByteWriter) {
        writer.versioned(4) { w in
            w.writeU64(number.rawValue)
            w.writeU64(snapshot?.id ?? SnapID.head.rawValue)
            w.writeU32(inode.device)
            w.writeU64(inode.version)
            w.writeU64(inode.attributesVersion)
            w.writeU32(grant.rights.rawValue)
            w.writeU32(grant.wanted.rawValue)
            w.writeU64(grant.id)
            w.writeU32(grant.sequence)
            w.writeU32(0)
            w.writeU64(subvolume.root.rawValue)
            w.writeBool(grant.isAuthoritative)
            encodeLayout(into: &w)
            w.writeCephTime(inode.changed)
            w.writeCephTime(inode.modified)
            w.writeCephTime(inode.accessed)
            w.writeU32(inode.timeWarp)
            w.writeU64(inode.size)
            w.writeU64(grant.limit)
            w.writeU64(inode.truncateSize)
            w.writeU32(inode.truncateSequence)
            w.writeU32(inode.mode)
            w.writeU32(inode.uid)
            w.writeU32(inode.gid)
            w.writeU32(links)
            w.writeU64(inode.files)
            w.writeU64(inode.subdirectories)
            w.writeU64(totals?.bytes ?? usage?.bytes ?? inode.usedBytes)
            w.writeU64(totals?.files ?? usage?.files ?? 0)
            w.writeU64(totals?.directories ?? 0)
            w.writeCephTime(inode.isDirectory ? max(inode.changed, time) : inode.changed)
            encodeRest(into: &w)
        }
    }

    private func encodeRest(into w: inout ByteWriter) {
        // No fragments.
        w.writeU32(0)
        w.writeBytes(inode.linkTarget)
        // Names are hashed with rjenkins.
        w.writeU64(2)
        if inode.attributes.encoded.isEmpty {
            w.writeU32(4)
            w.writeU32(0)
        } else {
            w.writeBytes(inode.attributes.encoded)
        }
        // No inline data.
        w.writeU64(.max)
        w.writeU32(0)
        w.versioned(1) { w in
            w.writeU64(isRoot ? subvolume.quotaBytes : 0)
            w.writeU64(isRoot ? subvolume.quotaFiles : 0)
        }
        w.writeName(namespace)
        w.writeCephTime(inode.created)
        w.writeU64(inode.changeCount)
        // No export pin.
        w.writeI32(-1)
        w.writeCephTime(snapshot?.created ?? 0)
        w.writeU64(0)
    }
}

/// The reply to a `FileRequest`.
package struct FileReply {
    package var errno: Int32
    /// The directory and the name that the request was about.
    package var entry: (directory: InodeView, name: Bytes)?
    package var target: InodeView?
    package var extra = Bytes.empty

    package init(errno: Int32 = 0) { self.errno = errno }

    package func message(to request: FileRequest, from rank: Int) -> CephMessage {
        let front = Bytes.encoding(capacity: 1024 + extra.count) { w in
            w.writeU32(request.code)
            w.writeI32(-errno)
            w.writeU32(0)
            // The change is durable.
            w.writeBool(true)
            w.writeBool(entry != nil)
            w.writeBool(target != nil)
            w.writeLengthPrefixed { w in
                if let entry {
                    entry.directory.encode(into: &w)
                    w.writeFragment(at: rank)
                    w.writeBytes(entry.name)
                    w.writeEmptyLease()
                }
                target?.encode(into: &w)
            }
            w.writeBytes(extra)
            // Send the target's snap realm first. Linux keeps a later realm only if it already has files in that realm.
            w.writeLengthPrefixed { w in
                if target?.isStub == false { target?.subvolume.encodeRealm(into: &w) }
                if let other = entry?.directory.subvolume, other.id != target?.subvolume.id {
                    other.encodeRealm(into: &w)
                }
            }
        }
        return CephMessage(.fileReply, tid: request.tid, front: front)
    }

    /// Encodes the `extra` field of a `readdir` reply. `isWhole` is true if it contains the whole directory.
    package static func listing(
        _ entries: [(name: Bytes, view: InodeView)], isAtEnd: Bool, isWhole: Bool, isInHashOrder: Bool, from rank: Int
    ) -> Bytes {
        .encoding(capacity: 64 + entries.count * entrySize) { w in
            w.writeFragment(at: rank)
            w.writeU32(UInt32(entries.count))
            w.writeU16((isAtEnd ? 1 : 0) | (isWhole ? 0x100 : 0) | (isInHashOrder ? 0x600 : 0))
            for (name, view) in entries {
                w.writeBytes(name)
                w.writeEmptyLease()
                view.encode(into: &w)
            }
        }
    }

    /// The bytes of an entry in a listing, without its name, link target and attributes.
    package static let entrySize = 400
}

extension ByteWriter {
    mutating func writeLengthPrefixed(_ body: (inout ByteWriter) -> Void) {
        let start = count
        writeU32(0)
        body(&self)
        patchU32(UInt32(count - start - 4), at: start)
    }

    /// Writes the directory's fragment and its owning rank. A directory always has exactly one fragment.
    fileprivate mutating func writeFragment(at rank: Int) {
        versioned(1) { w in for value in [0, UInt32(rank), 0] { w.writeU32(value) } }
    }

    /// Writes an empty dentry lease. Clients then cache a name only while they have `Fs` on its directory.
    fileprivate mutating func writeEmptyLease() { versioned(1) { $0.writeZeros(10) } }
}

extension Subvolume {
    /// A subvolume is a snap realm without a parent.
    func encodeRealm(into w: inout ByteWriter) {
        w.writeU64(root.rawValue)
        w.writeU64(1)
        w.writeU64(0)
        w.writeU64(0)
        w.writeU64(sequence)
        w.writeU32(UInt32(snapshots.count))
        w.writeU32(0)
        for snapshot in snapshots { w.writeU64(snapshot.id) }
    }

    /// Tells a client the current snapshots.
    package var realmMessage: CephMessage {
        let front = Bytes.encoding { w in
            w.writeZeros(4 + 8 + 4 + 4)
            w.writeLengthPrefixed(encodeRealm)
        }
        return CephMessage(.realms, front: front)
    }

    /// Tells a client the quota and the usage. Clients enforce quotas themselves.
    package func quotaMessage(_ usage: Usage) -> CephMessage {
        .quota(of: root, bytes: quotaBytes, files: quotaFiles, usage)
    }
}

extension CephMessage {
    /// A no-op message that makes libcephfs repeat a pending request to close its session.
    package static var closeReminder: CephMessage { quota(of: .none, bytes: 0, files: 0, Usage()) }

    fileprivate static func quota(of inode: InodeNumber, bytes: UInt64, files: UInt64, _ usage: Usage) -> CephMessage {
        let front = Bytes.encoding { w in
            for number in [inode.rawValue, 0, usage.bytes, usage.files, 0] { w.writeU64(number) }
            w.versioned(1) { w in
                w.writeU64(bytes)
                w.writeU64(files)
            }
        }
        return CephMessage(.quota, front: front)
    }
}
