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
    /// The attempt that uploaded the whole block.
    var attempt: Attempt
    /// The digest of the block with its patches.
    var digest: BlockDigest
    /// Later changes of the block, the oldest first.
    var patches: [BlockPatch] = []

    var name: String { attempt.blockPath(index) }
}

/// A page of a table. Backups share the pages in which nothing has changed.
struct PageEntry: Hashable, Sendable {
    /// A page of level 1 lists blocks. Any other page lists pages of the level below.
    var level: Int
    var index: UInt64
    var attempt: Attempt
    var digest: BlockDigest
    /// The number of blocks below the page.
    var blocks: Int
    /// The number of the oldest attempt whose objects are below the page.
    var oldest: UInt64

    /// Pages are stored beside the blocks, under indices that no block has.
    var storedIndex: UInt64 { UInt64(level) * 10_000_000_000_000 + index }
    var name: String { attempt.blockPath(storedIndex) }
}

/// An entry of a manifest's table, or of one of its pages.
enum TableEntry: Hashable, Sendable {
    case block(BlockEntry)
    case page(PageEntry)

    var block: BlockEntry? { if case .block(let block) = self { block } else { nil } }
    var page: PageEntry? { if case .page(let page) = self { page } else { nil } }

    var level: Int { page?.level ?? 0 }
    var blocks: Int { page?.blocks ?? 1 }

    var index: UInt64 {
        switch self {
        case .block(let block): block.index
        case .page(let page): page.index
        }
    }

    /// The number of the oldest attempt whose objects the entry needs.
    var oldest: UInt64 {
        switch self {
        case .block(let block): block.attempt.number
        case .page(let page): page.oldest
        }
    }

    /// The stored objects that the entry itself names.
    var objects: [(attempt: Attempt, index: UInt64)] {
        switch self {
        case .block(let block): ([block.attempt] + block.patches.map(\.attempt)).map { ($0, block.index) }
        case .page(let page): [(page.attempt, page.storedIndex)]
        }
    }
}

extension Sequence<TableEntry> {
    /// The number of blocks in and below the entries.
    var blockCount: Int { reduce(0) { $0 + $1.blocks } }
}
