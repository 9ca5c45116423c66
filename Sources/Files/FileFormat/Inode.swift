import Glibc
import Wire

/// An inode number has 48 bits, because `ceph-fuse` reserves the top 16. The upper 24 bits select a range, and the
/// lower 24 are an index in it. Each range belongs to one subvolume. Numbers are never reused.
package struct InodeNumber: Hashable, Comparable, Sendable, CustomStringConvertible {
    package let rawValue: UInt64

    package init(_ rawValue: UInt64) { self.rawValue = rawValue }
    package init(range: UInt32, index: UInt32) { rawValue = UInt64(range) << 24 | UInt64(index) }

    package static let none = InodeNumber(0)
    package static let root = InodeNumber(1)
    /// The indexes for new files. Linux rejects most inode numbers below 4096.
    package static let indexes: Range<UInt32> = 4096..<1 << 24
    package static let rangeCount: UInt32 = 1 << 24

    /// The number of inode ranges reserved for each rank other than 0. Such a rank uses them when its subvolumes need
    /// more inode numbers. Rank 0 allocates from the lower half of all ranges.
    private static let rangesPerRank: UInt32 = 1 << 18

    /// The ranges that a rank allocates from.
    package static func ranges(ofRank rank: Int) -> Range<UInt32> {
        let first = rangeCount / 2 + UInt32(rank) * rangesPerRank
        return rank == 0 ? 0..<rangeCount / 2 : first..<first + rangesPerRank
    }

    /// The rank that allocates this number's range.
    package var allocatingRank: Int {
        Int((max(range, Self.rangeCount / 2) - Self.rangeCount / 2) / Self.rangesPerRank)
    }

    /// The upper 24 bits, or `rangeCount` if the number is invalid.
    package var range: UInt32 { UInt32(min(rawValue >> 24, UInt64(Self.rangeCount))) }
    package var index: UInt32 { UInt32(rawValue & 0xff_ffff) }

    /// The name of the file's object with this index.
    package func objectName(_ object: UInt64) -> String {
        let digits = String(object, radix: 16)
        return "\(self).\(String(repeating: "0", count: max(0, 8 - digits.utf8.count)))\(digits)"
    }

    /// Parses the name of a data object. Returns nil for any other name.
    package init?(ofObject name: Substring) {
        let parts = name.split(separator: ".", omittingEmptySubsequences: false).map { UInt64($0, radix: 16) }
        guard parts.count == 2, let number = parts[0], let index = parts[1],
            InodeNumber(number).objectName(index) == name
        else { return nil }
        self.init(number)
    }

    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    package var description: String { String(rawValue, radix: 16) }
}

/// A file, a directory or another node. Times are nanoseconds since 1970.
package struct Inode: Equatable, Sendable {
    /// A name in a directory.
    package struct Link: Equatable, Sendable {
        package var parent: InodeNumber
        package var name: Bytes

        package init(_ name: Bytes, in parent: InodeNumber) { (self.parent, self.name) = (parent, name) }
    }

    package var mode: UInt32
    package var uid: UInt32
    package var gid: UInt32
    /// The number of hard links. It is 1 for a directory.
    package var links: UInt32 = 1
    package var device: UInt32 = 0
    package var size: UInt64 = 0
    package var modified: UInt64
    package var accessed: UInt64
    package var changed: UInt64
    package var created: UInt64
    /// Increases by 2 with each change. Clients ignore an update unless its version is newer than theirs.
    package var version: UInt64 = 2
    /// The change counter that NFS servers show.
    package var changeCount: UInt64 = 0
    /// Increases when the times are set explicitly. Only then do clients let the times go backwards.
    package var timeWarp: UInt32 = 0
    /// Increases when the file shrinks. Clients accept a smaller size only if this number has increased.
    package var truncateSequence: UInt32 = 1
    package var truncateSize = UInt64.max
    /// For a directory: the numbers of files and subdirectories directly in it.
    package var files: UInt64 = 0
    package var subdirectories: UInt64 = 0
    /// No data lies beyond this offset. It is also the limit up to which clients may write.
    package var maxSize: UInt64 = 0
    /// True from a truncation until the objects beyond the size are removed.
    package var needsTruncation = false
    /// The tokens of the sessions that might have written data beyond the recorded size.
    package var writers: [UInt64] = []
    /// The parent directory and the name in it. For a file, they refer to its newest recorded link.
    package var parent = InodeNumber.none
    package var name = Bytes.empty
    /// More links of a file, the oldest first. Empty below level 12.
    package var otherLinks: [Link] = []
    package var linkTarget = Bytes.empty
    package var attributes = ExtendedAttributes()
    package var attributesVersion: UInt64 = 1

    package init(mode: UInt32, uid: UInt32, gid: UInt32, time: UInt64) {
        (self.mode, self.uid, self.gid) = (mode, uid, gid)
        (modified, accessed, changed, created) = (time, time, time, time)
    }

    /// The bits of the mode that give the type.
    package var type: UInt32 { mode & S_IFMT }
    package var isDirectory: Bool { type == S_IFDIR }
    package var isRegular: Bool { type == S_IFREG }

    /// The bytes that count for a quota.
    package var usedBytes: UInt64 { isRegular ? size : 0 }

    /// The links that the inode knows, the newest first. There may be more.
    package var recordedLinks: [Link] { parent == .none ? [] : [Link(name, in: parent)] + otherLinks.reversed() }

    /// Records a new link. With `keepsOthers`, the former newest link stays too, if there is room.
    package mutating func record(_ link: Link, keepsOthers: Bool) {
        if keepsOthers, parent != .none, otherLinks.count < FileLimits.otherLinks {
            otherLinks.append(Link(name, in: parent))
        }
        (parent, name) = (link.parent, link.name)
    }

    package mutating func forget(_ link: Link) {
        guard link == Link(name, in: parent) else { return otherLinks.removeAll { $0 == link } }
        let next = otherLinks.popLast()
        (parent, name) = (next?.parent ?? .none, next?.name ?? .empty)
    }

    package init(from reader: inout ByteReader) throws(WireError) {
        self = try reader.versioned("inode", supported: 2) { r, version throws(WireError) in
            var inode = Inode(
                mode: try r.readVarint(), uid: try r.readVarint(), gid: try r.readVarint(), time: try r.readU64())
            (inode.modified, inode.accessed) = (
                try r.readOffset(from: inode.created), try r.readOffset(from: inode.created)
            )
            inode.changed = try r.readOffset(from: inode.created)
            (inode.links, inode.device, inode.size) = (try r.readVarint(), try r.readVarint(), try r.readVarint())
            (inode.version, inode.changeCount, inode.timeWarp) = (
                try r.readVarint(), try r.readVarint(), try r.readVarint()
            )
            (inode.truncateSequence, inode.truncateSize) = (try r.readVarint(), try r.readOffset(from: .max))
            (inode.files, inode.subdirectories) = (try r.readVarint(), try r.readVarint())
            (inode.maxSize, inode.needsTruncation) = (try r.readVarint(), try r.readBool())
            for _ in 0..<(try r.readVarint() as UInt16) { inode.writers.append(try r.readU64()) }
            (inode.parent, inode.name) = (
                InodeNumber(try r.readVarint()), try r.readVarintPrefixed(atMost: FileLimits.name)
            )
            inode.linkTarget = try r.readVarintPrefixed(atMost: FileLimits.linkTarget)
            inode.attributes.encoded = try r.readVarintPrefixed(atMost: FileLimits.attributes)
            inode.attributesVersion = try r.readVarint()
            for _ in 0..<(version < 2 ? 0 : try r.readU8()) {
                let parent = InodeNumber(try r.readVarint())
                inode.otherLinks.append(Link(try r.readVarintPrefixed(atMost: FileLimits.name), in: parent))
            }
            return inode
        }
    }

    /// The encoding is compact, because its size determines how many inodes fit in the cache.
    package func encode(into writer: inout ByteWriter) {
        writer.versioned(otherLinks.isEmpty ? 1 : 2) { w in
            w.writeVarint(mode)
            w.writeVarint(uid)
            w.writeVarint(gid)
            w.writeU64(created)
            w.writeOffset(modified, from: created)
            w.writeOffset(accessed, from: created)
            w.writeOffset(changed, from: created)
            w.writeVarint(links)
            w.writeVarint(device)
            w.writeVarint(size)
            w.writeVarint(version)
            w.writeVarint(changeCount)
            w.writeVarint(timeWarp)
            w.writeVarint(truncateSequence)
            w.writeOffset(truncateSize, from: .max)
            w.writeVarint(files)
            w.writeVarint(subdirectories)
            w.writeVarint(maxSize)
            w.writeBool(needsTruncation)
            w.writeVarint(UInt(writers.count))
            for token in writers { w.writeU64(token) }
            w.writeVarint(parent.rawValue)
            w.writeVarintPrefixed(name)
            w.writeVarintPrefixed(linkTarget)
            w.writeVarintPrefixed(attributes.encoded)
            w.writeVarint(attributesVersion)
            guard !otherLinks.isEmpty else { return }
            w.writeU8(UInt8(otherLinks.count))
            for link in otherLinks {
                w.writeVarint(link.parent.rawValue)
                w.writeVarintPrefixed(link.name)
            }
        }
    }

    /// An estimate for allocating the buffer.
    package var encodedSize: Int {
        100 + 8 * writers.count + name.count + linkTarget.count + attributes.encoded.count
            + otherLinks.reduce(0) { $0 + 10 + $1.name.count }
    }
}

/// The extended attributes of an inode, in the CephFS wire format.
package struct ExtendedAttributes: Equatable, Sendable {
    /// A count, and pairs of a name and a value. Empty if there are none.
    package fileprivate(set) var encoded = Bytes.empty

    package init() {}

    /// Throws ENOSPC if they exceed the limit.
    package init(_ values: [Bytes: Bytes]) throws {
        guard !values.isEmpty else { return }
        encoded = .encoding { w in
            w.writeArray(values.sorted { $0.key < $1.key }) { w, pair in
                w.writeBytes(pair.key)
                w.writeBytes(pair.value)
            }
        }
        guard encoded.count <= FileLimits.attributes else { throw FileError(ENOSPC) }
    }

    package func values() throws(WireError) -> [Bytes: Bytes] { try Self.values(in: encoded) }

    package static func values(in encoded: Bytes) throws(WireError) -> [Bytes: Bytes] {
        guard !encoded.isEmpty else { return [:] }
        var reader = ByteReader(encoded)
        let pairs = try reader.readArray(atMost: FileLimits.attributes) { r throws(WireError) in
            (try r.readBytes(atMost: FileLimits.name), try r.readBytes(atMost: FileLimits.attributes))
        }
        return Dictionary(pairs) { $1 }
    }
}

/// The target of a name in a directory.
package struct DirectoryEntry: Equatable, Sendable {
    package var inode: InodeNumber
    package var isDirectory: Bool

    package init(_ inode: InodeNumber, isDirectory: Bool) { (self.inode, self.isDirectory) = (inode, isDirectory) }

    package init(from reader: inout ByteReader) throws(WireError) {
        self.init(InodeNumber(try reader.readU64()), isDirectory: try reader.readBool())
    }

    package func encode(into writer: inout ByteWriter) {
        writer.writeU64(inode.rawValue)
        writer.writeBool(isDirectory)
    }
}
