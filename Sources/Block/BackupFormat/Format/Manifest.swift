import Glibc
import SecureTransport
import Wire

/// The 32 bytes of a digest, without an allocation.
struct BlockDigest: Hashable, Sendable {
    private var a, b, c, d: UInt64

    init(_ bytes: Bytes) {
        precondition(bytes.count == 32, "a digest of \(bytes.count) bytes")
        (a, b, c, d) = bytes.withUnsafeBytes { $0.loadUnaligned(as: (UInt64, UInt64, UInt64, UInt64).self) }
    }

    func encode(into writer: inout ByteWriter) { withUnsafeBytes(of: (a, b, c, d)) { writer.writeRaw($0) } }
}

/// A block that is not all zeros.
package struct BlockEntry: Hashable, Sendable {
    package var index: UInt64
    /// The attempt that uploaded the block.
    var attempt: Attempt
    var digest: BlockDigest

    var name: String { attempt.blockPath(index) }
}

/// A backup: its head, and the table of its blocks. Numbers are little-endian.
///
///     "NACREBK1", the key check (8 bytes), the length of the packed head (u32)
///     the head: JSON, packed with the label CHAIN/manifests/N.ATTEMPT#head
///     the SHA-256 of everything before
///     the table, packed with the label CHAIN/manifests/N.ATTEMPT#table
///
/// The table has 56 bytes for each block, in order: its index, the number and the id of its attempt (u64), its digest.
package struct Manifest: Sendable {
    package var head: BackupHead
    package var blocks: [BlockEntry]

    private static let magic = Bytes("NACREBK1")
    private static let prefixBytes = 20
    private static let digestBytes = 32
    private static let entryBytes = 56

    /// Encodes the manifest, after setting the head's block count and table digest.
    mutating func encode(_ codec: BackupCodec, label: String) throws -> Bytes {
        checkInvariants()
        let table = Bytes.encoding(capacity: blocks.count * Self.entryBytes) { writer in
            for block in blocks {
                writer.writeU64(block.index)
                writer.writeU64(block.attempt.number)
                writer.writeU64(block.attempt.id)
                block.digest.encode(into: &writer)
            }
        }
        (head.blocks, head.tableDigest) = (blocks.count, table.sha256.hexadecimal)
        let json = JSON.encode(head)
        guard json.count <= BackupLimits.headBytes else {
            throw BackupError(errno: EFBIG, "the metadata exceeds \(BackupLimits.headBytes >> 20) MiB: remove some")
        }
        let (packedHead, packedTable) = (
            codec.pack(json, label: label + "#head"), codec.pack(table, label: label + "#table")
        )
        let front = Bytes.encoding {
            $0.writeRaw(Self.magic)
            $0.writeRaw(codec.keyCheck)
            $0.writeBytes(packedHead)
        }
        return .encoding(capacity: front.count + Self.digestBytes + packedTable.count) {
            $0.writeRaw(front)
            $0.writeRaw(front.sha256)
            $0.writeRaw(packedTable)
        }
    }

    /// Asserts what the decoder requires of the table. A manifest that violates this could never be restored.
    private func checkInvariants() {
        precondition(blocks.count <= BackupLimits.blocks, "\(head.path) has \(blocks.count) blocks")
        var allowed = 0..<head.blockCount
        for block in blocks {
            precondition(allowed.contains(block.index), "\(head.path): block \(block.index) is outside \(allowed)")
            allowed = block.index + 1..<allowed.upperBound
        }
    }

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
        guard bytes[0..<magic.count] == magic else {
            throw BackupError(errno: EOPNOTSUPP, "its manifest has a later format: upgrade Nacre", kind: .damaged)
        }
        try codec.requireKey(bytes[8..<16], of: "it")
        let packed = bytes[prefixBytes..<end - digestBytes]
        guard let json = codec.unpack(packed, label: label + "#head", atMost: BackupLimits.headBytes),
            let head: BackupHead = JSON.decode(json), head.path == path, head.image.size <= 1 << 62,
            (1...BackupLimits.blockBytes).contains(head.blockSize), (0...BackupLimits.blocks).contains(head.blocks)
        else { throw damaged }
        return head
    }

    private static let damaged = BackupError.damaged("its manifest is damaged")
}

extension Manifest {
    init(_ bytes: Bytes, _ codec: BackupCodec, label: String, path: String) throws {
        let head = try Self.decodeHead(bytes, codec, label: label, path: path)
        let (packed, count) = (bytes[Self.headLength(bytes)..<bytes.count], head.blocks * Self.entryBytes)
        guard let table = codec.unpack(packed, label: label + "#table", atMost: count), table.count == count,
            table.sha256.hexadecimal == head.tableDigest
        else { throw Self.damaged }
        self.init(head: head, blocks: [])
        blocks.reserveCapacity(head.blocks)
        var reader = ByteReader(table)
        var allowed = 0..<head.blockCount
        while reader.remaining > 0 {
            let index = try reader.readU64()
            guard allowed.contains(index) else { throw Self.damaged }
            allowed = index + 1..<allowed.upperBound
            let attempt = Attempt(number: try reader.readU64(), id: try reader.readU64())
            blocks.append(BlockEntry(index: index, attempt: attempt, digest: BlockDigest(try reader.readRaw(32))))
        }
    }
}
