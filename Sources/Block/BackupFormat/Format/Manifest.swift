import Glibc
import SecureTransport
import Wire

/// A backup: its head, and the table of its blocks. Numbers are little-endian.
///
///     "NACREBK1", or "NACREBK2" with pages, the key check (8 bytes), the length of the packed head (u32)
///     the head: JSON, packed with the label CHAIN/manifests/N.ATTEMPT#head
///     the SHA-256 of everything before
///     the table, packed with the label CHAIN/manifests/N.ATTEMPT#table
package struct Manifest: Sendable {
    package var head: BackupHead
    /// The highest level of the table.
    var entries: [TableEntry]

    private static let plainMagic = Bytes("NACREBK1")
    private static let pagedMagic = Bytes("NACREBK2")
    private static let prefixBytes = 20
    private static let digestBytes = 32

    /// Encodes the manifest, after setting the head's block count and table digest.
    mutating func encode(_ codec: BackupCodec, label: String) throws -> Bytes {
        let layout = TableLayout(head), table = layout.encode(entries)
        (head.blocks, head.tableDigest) = (entries.blockCount, table.sha256.hexadecimal)
        precondition(head.blocks <= BackupLimits.blocks, "\(head.path) has \(head.blocks) blocks")
        precondition(entries.first?.level ?? layout.depth == layout.depth, "\(head.path) lacks a level of its table")
        let json = JSON.encode(head)
        guard json.count <= BackupLimits.headBytes else {
            throw BackupError(errno: EFBIG, "the metadata exceeds \(BackupLimits.headBytes >> 20) MiB: remove some")
        }
        let (packedHead, packedTable) = (
            codec.pack(json, label: label + "#head"), codec.pack(table, label: label + "#table")
        )
        let front = Bytes.encoding {
            $0.writeRaw(Self.magic(of: head))
            $0.writeRaw(codec.keyCheck)
            $0.writeBytes(packedHead)
        }
        return .encoding(capacity: front.count + Self.digestBytes + packedTable.count) {
            $0.writeRaw(front)
            $0.writeRaw(front.sha256)
            $0.writeRaw(packedTable)
        }
    }

    private static func magic(of head: BackupHead) -> Bytes { head.fanOut == nil ? plainMagic : pagedMagic }

    /// The number of bytes needed to decode the head, given the first bytes of the manifest.
    static func headLength(_ first: Bytes) -> Int {
        guard first.count >= prefixBytes else { return prefixBytes }
        let length = first.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: 16, as: UInt32.self) }
        return prefixBytes + min(Int(length), BackupCodec.maxPackedSize(BackupLimits.headBytes)) + digestBytes
    }

    /// Decodes the head of a manifest. `path` is the manifest's name at the target.
    static func decodeHead(_ bytes: Bytes, _ codec: BackupCodec, label: String, path: String) throws -> BackupHead {
        let end = headLength(bytes)
        guard bytes.count >= end, bytes[0..<end - digestBytes].sha256 == bytes[end - digestBytes..<end] else {
            throw damaged
        }
        guard [plainMagic, pagedMagic].contains(bytes[0..<8]) else {
            throw BackupError(errno: EOPNOTSUPP, "its manifest has a later format: upgrade Nacre", kind: .damaged)
        }
        try codec.requireKey(bytes[8..<16], of: "it")
        let packed = bytes[prefixBytes..<end - digestBytes]
        guard let json = codec.unpack(packed, label: label + "#head", atMost: BackupLimits.headBytes),
            let head: BackupHead = JSON.decode(json), head.path == path, head.image.size <= 1 << 62,
            (1...BackupLimits.blockBytes).contains(head.blockSize), (0...BackupLimits.blocks).contains(head.blocks),
            bytes[0..<8] == magic(of: head), (2...BackupLimits.fanOut).contains(head.fanOut ?? 2)
        else { throw damaged }
        return head
    }

    private static let damaged = BackupError.damaged("its manifest is damaged")
}

extension Manifest {
    init(_ bytes: Bytes, _ codec: BackupCodec, label: String, path: String) throws {
        let head = try Self.decodeHead(bytes, codec, label: label, path: path)
        let (packed, layout) = (bytes[Self.headLength(bytes)..<bytes.count], TableLayout(head))
        guard let table = codec.unpack(packed, label: label + "#table", atMost: layout.maxBytes(blocks: head.blocks)),
            table.sha256.hexadecimal == head.tableDigest, let entries = try? layout.decode(table, as: nil),
            entries.blockCount == head.blocks
        else { throw Self.damaged }
        self.init(head: head, entries: entries)
    }
}
