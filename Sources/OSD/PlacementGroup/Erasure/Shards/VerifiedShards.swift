import Storage

/// The shards whose data was just checked. A scrub checks the bases of an object from the oldest to the newest, so each
/// check can skip the blocks that the previous one has read. Its first check skips nothing.
struct VerifiedShards {
    private static let limit = 16
    /// At most one for each object, the latest last.
    private var shards: [ShardID] = []

    func predecessor(of shard: ShardID) -> ShardID? {
        shards.first { $0.object == shard.object && $0.position == shard.position && $0.base < shard.base }
    }

    mutating func add(_ shard: ShardID) {
        forget(shard.object)
        shards = shards.suffix(Self.limit - 1) + [shard]
    }

    /// A shard of the object is damaged, so the others may be too.
    mutating func forget(_ object: ObjectID) { shards.removeAll { $0.object == object } }
}
