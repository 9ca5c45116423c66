import CephWire
import FileFormat
import Wire

/// A client's request to a metadata server.
package struct FileRequest {
    package enum Operation: UInt32, CaseIterable, Sendable {
        case lookup = 0x100
        case getattr = 0x101
        case lookupParent = 0x103
        case lookupInode = 0x104
        case lookupName = 0x105
        case getLock = 0x110
        case open = 0x302
        case readdir = 0x305
        case lookupSnapshot = 0x400
        case listSnapshots = 0x402
        case setxattr = 0x1105
        case removexattr = 0x1106
        case setattr = 0x1108
        case setLock = 0x1109
        case mknod = 0x1201
        case link = 0x1202
        case unlink = 0x1203
        case rename = 0x1204
        case mkdir = 0x1220
        case rmdir = 0x1221
        case symlink = 0x1222
        case create = 0x1301
        case makeSnapshot = 0x1400
        case removeSnapshot = 0x1401
        case renameSnapshot = 0x1403
    }

    /// A path relative to an inode. An empty component stands for `.snap`.
    package struct Path {
        package var base: InodeNumber
        package var text: Bytes

        package init(_ base: InodeNumber, _ text: Bytes = .empty) { (self.base, self.text) = (base, text) }

        package var names: [Bytes] {
            guard !text.isEmpty else { return [] }
            var (names, start) = ([Bytes](), 0)
            for index in 0..<text.count where text[index] == UInt8(ascii: "/") {
                names.append(text[start..<index])
                start = index + 1
            }
            return names + [text[start..<text.count]]
        }

        fileprivate init(from reader: inout ByteReader) throws(WireError) {
            _ = try reader.readU8()
            self.init(InodeNumber(try reader.readU64()), try reader.readBytes(atMost: FileLimits.path))
        }
    }

    /// Rights that the client releases with the request.
    package struct Release {
        package var inode: InodeNumber
        package var id: UInt64
        package var kept: Rights
        package var wanted: Rights
        package var sequence: UInt32
    }

    package var tid: UInt64
    /// The client has received replies to all requests with a lower tid.
    package var oldestTid: UInt64
    package var code: UInt32
    /// How often the request has been forwarded between ranks.
    package var forwards: UInt8
    /// True if the reply to `open` must have the directory entry.
    package var wantsEntry: Bool
    package var uid: UInt32
    package var gid: UInt32
    /// 56 bytes, whose layout depends on the operation.
    package var arguments: Bytes
    package var path: Path
    package var secondPath: Path
    package var releases: [Release] = []
    package var time: UInt64
    package var data: Bytes

    package var operation: Operation? { Operation(rawValue: code) }

    package init(_ message: CephMessage) throws(WireError) {
        var r = ByteReader(message.front)
        (tid, data) = (message.tid, message.data.joined)
        let version = try r.readU16()
        guard message.version >= 4, version == 1 else {
            throw WireError("a request of version \(message.version).\(version)")
        }
        oldestTid = try r.readU64()
        _ = try r.readU32()
        wantsEntry = try r.readU32() & 2 != 0
        _ = try r.readU8()
        forwards = try r.readU8()
        let releaseCount = try r.readU16()
        (code, uid, gid) = (try r.readU32(), try r.readU32(), try r.readU32())
        _ = try r.readU64()
        arguments = try r.readRaw(56)
        (path, secondPath) = (try Path(from: &r), try Path(from: &r))
        for _ in 0..<releaseCount {
            releases.append(
                Release(
                    inode: InodeNumber(try r.readU64()), id: try r.readU64(), kept: Rights(rawValue: try r.readU32()),
                    wanted: Rights(rawValue: try r.readU32()), sequence: try r.readU32()))
            _ = try r.readRaw(12)
            _ = try r.readBytes(atMost: FileLimits.path)
        }
        time = try r.readCephTime()
    }

    /// The message that tells the client to resend the request to another rank.
    package func forward(to rank: Int) -> CephMessage {
        let front = Bytes.encoding { w in
            w.writeU32(UInt32(rank))
            w.writeU32(UInt32(forwards) + 1)
            w.writeBool(true)
        }
        return CephMessage(.fileForward, tid: tid, front: front)
    }

    /// The argument at a byte offset.
    package func argument<Value: FixedWidthInteger & BitwiseCopyable>(_: Value.Type, at offset: Int = 0) -> Value {
        arguments.withUnsafeBytes { Value(littleEndian: $0.loadUnaligned(fromByteOffset: offset, as: Value.self)) }
    }

    package func timeArgument(at offset: Int) -> UInt64 {
        UInt64(argument(UInt32.self, at: offset)) * 1_000_000_000 + UInt64(argument(UInt32.self, at: offset + 4))
    }
}

/// A byte-range lock. The client and its lock owner identify the holder.
package struct FileLock: Equatable, Sendable {
    package enum Kind: UInt8, Sendable {
        case shared = 1
        case exclusive = 2
        case unlocked = 4
    }

    /// True for `flock`, false for `fcntl`. The two kinds never conflict.
    package var isWholeFile = false
    package var start: UInt64
    /// The end of the range; `UInt64.max` if the lock extends to the end of the file.
    package var end: UInt64
    package var client: UInt64
    package var owner: UInt64
    package var pid: UInt64
    package var kind: Kind

    package init(start: UInt64, length: UInt64, client: UInt64, owner: UInt64, pid: UInt64, kind: Kind) {
        (self.start, self.client, self.owner, self.pid, self.kind) = (start, client, owner, pid, kind)
        end = length == 0 || length > .max - start ? .max : start + length
    }

    init(from r: inout ByteReader) throws(WireError) {
        let (start, length, client) = (try r.readU64(), try r.readU64(), try r.readU64())
        let (owner, pid, kind) = (try r.readU64(), try r.readU64(), try r.readU8())
        self.init(
            start: start, length: length, client: client, owner: owner, pid: pid,
            kind: Kind(rawValue: kind) ?? .unlocked)
    }

    package var encoded: Bytes {
        .encoding { w in
            for number in [start, end == .max ? 0 : end - start, client, owner, pid] { w.writeU64(number) }
            w.writeU8(kind.rawValue)
        }
    }

    package func hasOwner(of other: FileLock) -> Bool {
        isWholeFile == other.isWholeFile && client == other.client && owner == other.owner
    }

    package func hasOwnerAndRange(of other: FileLock) -> Bool {
        hasOwner(of: other) && start == other.start && end == other.end
    }

    package func replaces(_ other: FileLock) -> Bool { hasOwner(of: other) && start < other.end && other.start < end }

    package func conflicts(with other: FileLock) -> Bool {
        isWholeFile == other.isWholeFile && !hasOwner(of: other) && start < other.end && other.start < end
            && kind != .unlocked && (kind == .exclusive || other.kind == .exclusive)
    }
}
