import Wire

/// The pieces of a unit that have the same oldest user among the versions of an object. They are rewritten together.
///
/// No two of them have a block at the same offset, and all their users are known. So a rewrite frees them all, and
/// versions share the same blocks afterwards as before.
struct RewriteGroup {
    /// The unit's index in the object.
    let index: Int
    /// The position of the oldest user among the versions.
    let oldest: Int
    private(set) var pieces: [(piece: Piece, references: UInt32)] = []
    /// The blocks that any version uses.
    private(set) var blocks: UInt16 = 0
    private(set) var users: [(object: CachedObject, blocks: UInt16)] = []

    /// The groups of a unit, oldest first. Pieces that other objects use are left out.
    static func all(at index: Int, of versions: [CachedObject], references: (Piece) -> UInt32) -> [RewriteGroup] {
        let records = versions.map { $0.unit(index)?.pieces ?? [] }
        var uses: [Piece: [(version: Int, blocks: UInt16)]] = [:]
        for (version, layers) in records.enumerated() {
            for layer in layers { uses[layer.piece, default: []].append((version, layer.blocks)) }
        }
        return records.enumerated().compactMap { version, layers in
            var group = RewriteGroup(index: index, oldest: version)
            var users: [Int: UInt16] = [:]
            for layer in layers {
                guard let found = uses.removeValue(forKey: layer.piece) else { continue }
                let blocks = found.reduce(0) { $0 | $1.blocks }
                guard found.count == references(layer.piece), blocks & group.blocks == 0 else { continue }
                group.pieces.append((layer.piece, UInt32(found.count)))
                group.blocks |= blocks
                for use in found { users[use.version, default: 0] |= use.blocks }
            }
            group.users = users.sorted { $0.key < $1.key }.map { (versions[$0.key], $0.value) }
            return group.blocks == 0 ? nil : group
        }
    }

    /// A group of only the unit's oversized piece, if no other record uses that.
    static func oversized(at index: Int, of object: CachedObject, references: (Piece) -> UInt32) -> RewriteGroup? {
        guard object.record != nil, let layer = object.unit(index)?.oversizedLayer(references: references) else {
            return nil
        }
        return RewriteGroup(
            index: index, oldest: 0, pieces: [(layer.piece, 1)], blocks: layer.blocks, users: [(object, layer.blocks)])
    }

    /// The space that the pieces take.
    var storedBlocks: Int { pieces.reduce(0) { $0 + $1.piece.storedBlocks } }

    var isPacked: Bool { users.contains { $0.object.unit(index)?.isPacked == true } }

    /// For each block in order, a record that has it, and the seed of its checksum there.
    var sources: [(block: Int, unit: UnitRecord, seed: UInt32)] {
        BlockMask.indices(blocks).map { block in
            guard let user = users.first(where: { $0.blocks & (1 << UInt16(block)) != 0 })?.object,
                let unit = user.unit(index)
            else { preconditionFailure("block \(block) of unit \(index) has no user") }
            return (block, unit, user.seed(of: block, inUnit: index))
        }
    }

    /// How the group may be compressed; nil if there is nothing to gain. The result is never larger than the pieces.
    /// Without a policy, only what is compressed already is compressed again.
    func goal(under policy: CompressionPolicy?, mustMove: Bool) -> CompressionGoal? {
        let count = blocks.nonzeroBitCount
        let layout = pieces.compactMap { $0.piece.compressed?.layout }.first
        if let layout, pieces.count == 1, layout.blocks == blocks {
            return mustMove ? CompressionGoal(algorithm: layout.algorithm, maxBlocks: storedBlocks) : nil
        }
        guard let policy = policy ?? layout.map({ CompressionPolicy(algorithm: $0.algorithm) }) else { return nil }
        let most = storedBlocks < count ? storedBlocks : policy.maxBlocks(for: count)
        return most > 0 ? CompressionGoal(algorithm: policy.algorithm, maxBlocks: most) : nil
    }

    /// Whether the blocks move even if they do not compress: to free unused blocks, or to form a whole unit again.
    func movesPlain(for goal: RewriteGoal, mustMove: Bool) -> Bool {
        let count = blocks.nonzeroBitCount, policy = goal.policy
        if goal.packs, policy == nil, pieces.allSatisfy({ $0.piece.compressed == nil }) {
            return mustMove || needsPacking
        }
        guard isPacked else { return count <= policy?.maxBlocks(for: storedBlocks) ?? 0 }
        guard count == storedBlocks else { return count < storedBlocks }
        return mustMove || (count == StoreLimits.blocksPerUnit && pieces.count > 1)
    }

    /// A unit that no snapshot shares is always tidied. Others tolerate some waste, because each removed snapshot leaves a
    /// little, and a rewrite changes the records of all versions.
    private var needsPacking: Bool {
        let count = blocks.nonzeroBitCount
        guard isPacked || pieces.count > 1 else { return RewriteLimits.isSparse(count, in: storedBlocks) }
        guard pieces.count < RewriteLimits.scatteredPieces else { return true }
        guard users.count == 1 else { return storedBlocks - count > count / RewriteLimits.wasteDivisor }
        return storedBlocks > count || count == StoreLimits.blocksPerUnit && pieces.count > 1
    }

    /// A hash of the content and the goal, which is the same in all versions. Its lowest 6 bits are those of `index`.
    func fingerprint(for goal: CompressionGoal) -> UInt64 {
        var hash = UInt64(blocks) << 48 | UInt64(goal.algorithm.rawValue) << 40 | UInt64(goal.maxBlocks) << 32
        for (block, unit, seed) in sources {
            hash = (hash ^ UInt64(unit.checksums[block] ^ seed)) &* 0x9e37_79b9_7f4a_7c15
            hash ^= hash >> 29
        }
        return hash << 6 | UInt64(index % 64)
    }
}

extension UnitRecord {
    /// An unshared compressed piece that takes more space than its remaining blocks would take plain.
    func oversizedLayer(references: (Piece) -> UInt32) -> Layer? {
        layers.first { layer in
            guard let piece = layer.piece.compressed else { return false }
            return layer.blocks.nonzeroBitCount < piece.layout.storedBlocks && references(layer.piece) == 1
        }
    }
}
