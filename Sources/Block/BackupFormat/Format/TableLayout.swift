import Wire

/// The shape of a backup's table, and the encoding of its entries.
///
/// A paged table is a tree. Page P of a level lists the entries of the level below whose index, divided by `fanOut`, is
/// P. The manifest has the entries of the highest level. Without `fanOut`, it has all blocks, and they have no patches.
struct TableLayout: Sendable {
    let fanOut: UInt64?
    /// The image's size in blocks.
    let blockCount: UInt64

    private static let plainEntryBytes = 56
    private static let maxEntryBytes = plainEntryBytes + 1 + BackupLimits.patches * 80

    init(_ head: BackupHead) { (fanOut, blockCount) = (head.fanOut.map { UInt64($0) }, head.blockCount) }

    /// The level of the manifest's entries.
    var depth: Int {
        var level = 0
        while let fanOut, entryCount(at: level) > fanOut { level += 1 }
        return level
    }

    /// How many entries a level has if no block is zero.
    private func entryCount(at level: Int) -> UInt64 {
        guard let fanOut else { return blockCount }
        return (0..<level).reduce(blockCount) { count, _ in (count + fanOut - 1) / fanOut }
    }

    /// The blocks that an entry covers. The range may end after the image.
    func blocks(of entry: TableEntry) -> Range<UInt64> {
        let span = (0..<entry.level).reduce(1 as UInt64) { span, _ in span * (fanOut ?? 1) }
        return entry.index * span..<(entry.index + 1) * span
    }

    /// The maximum size of a page, or of the manifest's table, that has this many blocks below it.
    func maxBytes(blocks: Int) -> Int { fanOut.map { Int($0) * Self.maxEntryBytes } ?? blocks * Self.plainEntryBytes }

    /// The level and the possible indices of the entries in a page, or in the manifest.
    private func contents(of page: PageEntry?) -> (level: Int, indices: Range<UInt64>) {
        guard let page, let fanOut else { return (depth, 0..<entryCount(at: depth)) }
        let indices = page.index * fanOut..<(page.index + 1) * fanOut
        return (page.level - 1, indices.clamped(to: 0..<entryCount(at: page.level - 1)))
    }

    /// Encodes entries of one level. Asserts what `decode` requires: otherwise the backup could never be restored.
    func encode(_ entries: some Collection<TableEntry>) -> Bytes {
        let level = entries.first?.level ?? 0
        var allowed = 0..<entryCount(at: level)
        return .encoding(capacity: entries.count * Self.plainEntryBytes) { writer in
            for entry in entries {
                precondition(entry.level == level && allowed.contains(entry.index), "\(entry) is outside \(allowed)")
                allowed = entry.index + 1..<allowed.upperBound
                writer.writeU64(entry.index)
                switch entry {
                case .block(let block):
                    precondition(block.patches.count <= (fanOut == nil ? 0 : BackupLimits.patches), "\(block)")
                    block.attempt.encode(into: &writer)
                    block.digest.encode(into: &writer)
                    if fanOut != nil { writer.writeU8(UInt8(block.patches.count)) }
                    for patch in block.patches {
                        patch.attempt.encode(into: &writer)
                        patch.pieces.encode(into: &writer)
                    }
                case .page(let page):
                    page.attempt.encode(into: &writer)
                    page.digest.encode(into: &writer)
                    writer.writeU64(UInt64(page.blocks))
                    writer.writeU64(page.oldest)
                }
            }
        }
    }

    /// Decodes a page, or the manifest's table if `page` is nil.
    func decode(_ bytes: Bytes, as page: PageEntry?) throws(WireError) -> [TableEntry] {
        var (level, allowed) = contents(of: page)
        var (reader, entries) = (ByteReader(bytes), [TableEntry]())
        entries.reserveCapacity(bytes.count / Self.plainEntryBytes)
        while reader.remaining > 0 {
            let index = try reader.readU64()
            guard allowed.contains(index) else { throw WireError("entry \(index) is outside \(allowed)") }
            allowed = index + 1..<allowed.upperBound
            let (attempt, digest) = (try Attempt(from: &reader), BlockDigest(try reader.readRaw(32)))
            guard level == 0 else {
                let (blocks, oldest) = (try reader.readU64(), try reader.readU64())
                guard blocks <= BackupLimits.blocks else { throw WireError("a page has \(blocks) blocks") }
                let page = PageEntry(
                    level: level, index: index, attempt: attempt, digest: digest, blocks: Int(blocks), oldest: oldest)
                entries.append(.page(page))
                continue
            }
            var block = BlockEntry(index: index, attempt: attempt, digest: digest)
            let patches = fanOut == nil ? 0 : Int(try reader.readU8())
            guard patches <= BackupLimits.patches else { throw WireError("a block has \(patches) patches") }
            for _ in 0..<patches {
                block.patches.append(
                    BlockPatch(attempt: try Attempt(from: &reader), pieces: try BlockPieces(from: &reader)))
            }
            entries.append(.block(block))
        }
        return entries
    }
}

extension Attempt {
    fileprivate init(from reader: inout ByteReader) throws(WireError) {
        self.init(number: try reader.readU64(), id: try reader.readU64())
    }

    fileprivate func encode(into writer: inout ByteWriter) {
        writer.writeU64(number)
        writer.writeU64(id)
    }
}
