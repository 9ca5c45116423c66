/// The blocks that an attempt reads from the image.
struct UploadPlan: Sendable {
    /// In order, and not adjacent.
    private(set) var indices: [Range<UInt64>] = []
    /// Below this index, blocks outside `indices` are reused from the base.
    private(set) var unchangedBelow: UInt64 = 0
    /// The token of the hidden snapshot that the diff is based on.
    private(set) var baseToken: String?
    /// How many bytes may have changed in each planned block below `unchangedBelow`.
    private var changedBytes: [UInt64: Int] = [:]
    private let blockSize: UInt64

    init(for head: BackupHead, after base: BackupHead?, from source: any BackupSource) async throws {
        let size = head.image.size
        blockSize = UInt64(head.blockSize)
        if let base, let token = base.token, head.token != nil {
            // A resize changes the length of the block in which the smaller size ends, so that block does not count as
            // unchanged.
            let common = base.image.size == size ? size : min(size, base.image.size) / blockSize * blockSize
            if try await source.rangesChanged(since: token, below: common, { addChange($0) }) {
                (baseToken, unchangedBelow) = (token, (common + blockSize - 1) / blockSize)
            }
        }
        precondition(unchangedBelow <= head.blockCount, "\(unchangedBelow) of \(head.blockCount) blocks are reused")
        let rest = unchangedBelow * blockSize
        if rest < size { try await source.rangesWithData(from: rest) { add($0) } }
    }

    var count: UInt64 { indices.reduce(0) { $0 + $1.upperBound - $1.lowerBound } }

    /// Whether so little of a block has changed that a patch may be smaller.
    func isMostlyUnchanged(_ index: UInt64) -> Bool { changedBytes[index].map { $0 <= blockSize / 2 } ?? false }

    /// Whether a planned block is in the range.
    func overlaps(_ blocks: Range<UInt64>) -> Bool {
        var candidates = indices.indices
        while !candidates.isEmpty {
            let middle = (candidates.lowerBound + candidates.upperBound) / 2
            if indices[middle].overlaps(blocks) { return true }
            candidates =
                indices[middle].lowerBound < blocks.lowerBound
                ? middle + 1..<candidates.upperBound : candidates.lowerBound..<middle
        }
        return false
    }

    private func blocks(touchedBy bytes: Range<UInt64>) -> Range<UInt64> {
        bytes.isEmpty ? 0..<0 : bytes.lowerBound / blockSize..<(bytes.upperBound + blockSize - 1) / blockSize
    }

    private mutating func addChange(_ bytes: Range<UInt64>) {
        add(bytes)
        for index in blocks(touchedBy: bytes) {
            changedBytes[index, default: 0] += bytes.clamped(to: index * blockSize..<(index + 1) * blockSize).count
        }
    }

    /// Ranges of bytes must be added in order.
    private mutating func add(_ bytes: Range<UInt64>) {
        let range = blocks(touchedBy: bytes)
        guard !range.isEmpty else { return }
        if let last = indices.last, last.upperBound >= range.lowerBound {
            indices[indices.count - 1] = last.lowerBound..<max(last.upperBound, range.upperBound)
        } else {
            indices.append(range)
        }
    }
}
