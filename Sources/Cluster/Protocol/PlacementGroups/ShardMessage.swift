import ClusterMap
import Storage
import Wire

/// The messages between the primary of an erasure-coded PG and the OSDs that keep its shards.
public enum ShardMessage: Sendable {
    /// Primary → shard holder. A request may be repeated after a lost session.
    case request(UInt32, ShardRequest)
    /// Shard holder → primary: the reply to the request with this number.
    case reply(UInt32, ShardReply)
    /// An OSD that is not a shard holder of the PG → primary: it has shards of the PG.
    case stray
}

/// What a primary asks of a shard holder.
public enum ShardRequest: Sendable {
    /// Creates a shard. The reply is `done` once that is durable.
    case put(ShardPut)
    /// Reads a range. The reply is `data`, without the zeros at the end of the shard.
    case get(ShardID, offset: Int, length: Int)
    /// Asks for a shard's `checksums`. With `readsData`, the shard holder first verifies all chunks against them.
    case check(ShardID, readsData: Bool)
    /// Lists the durable shards of the objects after this one. The last object comes with all its shards.
    case list(after: ObjectID?, limit: Int)
    /// Removes shards.
    case drop([ShardID])
    /// Asks a copy for the `bases` that the versions of these objects refer to.
    case namedBases([ObjectID])
    /// Asks for the `differences` between a shard and that of another base: the ranges in which they share no blocks.
    /// Needs `ClusterFeature.deltaTransfers`.
    case compare(ShardID, with: BaseID)
}

/// A shard holder's answer.
public enum ShardReply: Sendable {
    case done
    /// The shard holder does not have the shard. This never means zeros.
    case absent
    case unreadable
    case noSpace
    case data(Bytes)
    case checksums(Bytes)
    case listed([ShardID], hasMore: Bool)
    case bases([BaseID])
    case differences([Range<UInt64>])
}

/// A new shard, as changes to an existing one.
public struct ShardPut: Sendable {
    /// One chunk of this shard.
    public struct Chunk: Sendable {
        public var stripe: Int
        /// Empty for zeros.
        public var data: Bytes

        public init(stripe: Int, data: Bytes) { (self.stripe, self.data) = (stripe, data) }
    }

    /// Why the shard is stored. The purpose determines how much disk space the write is allowed to use.
    public enum Purpose: UInt8, Sendable {
        case write = 1
        /// A fold that frees more space than it takes. It may use the reserve.
        case reclaim
        /// A shard that the shard holder has missed or lost. It must not make the store full, unless it replaces a shard of
        /// the same name.
        case rebuild
        /// A shard for a new shard holder. Like `rebuild`, but it takes only space that a backfill would.
        case move
        /// New stripes that replace old ones in a full PG. They may use the reserve, except what folds need. Only pools
        /// with compression use this, so it needs level 11.
        case overwrite
    }

    public var shard: ShardID
    /// The shard that supplies the chunks that are not sent; nil if those chunks are zeros. A partial shard is consumed
    /// when it is used as the source.
    public var source: ShardID?
    public var purpose: Purpose
    public var chunkSize: Int
    public var chunks: [Chunk] = []
    /// For each changed stripe, the checksums of the chunks at all positions.
    public var checksums: [(stripe: Int, sums: [UInt32])] = []
    /// If not nil, the shard records which base each of its other stripes comes from. The list overrides that for single
    /// stripes. Needs `ClusterFeature.deltaTransfers`.
    public var origins: [(stripe: Int, base: BaseID)]?

    public init(_ shard: ShardID, source: ShardID?, purpose: Purpose, chunkSize: Int) {
        (self.shard, self.source, self.purpose, self.chunkSize) = (shard, source, purpose, chunkSize)
    }
}

/// The limits of erasure-coded PGs.
public enum ShardLimits {
    /// The most stripes of a base: those of the largest object with k = 2.
    public static let stripes = Int(StorageLimits.objectSize) / 2 / ErasureScheme.chunkSize
    /// The most shards, objects or bases in one message.
    public static let names = 1 << 17
    /// The most bytes of one `get`.
    public static let read = 4 << 20
    /// The most shards among which the source of a rebuilt shard is chosen.
    public static let sourceCandidates = 16
    /// The number of folds that an OSD runs at a time, apart from those that writes wait for.
    public static let folds = 8
    /// The maximum number of objects that a PG remembers for a later fold. The next audit finds any further objects.
    public static let foldCandidates = 4096
    /// Milliseconds after which a request to an OSD that is not a shard holder any more counts as unanswered.
    public static let strayTimeout: UInt64 = 10_000
    /// The most seconds between two audits while shards cannot be rebuilt.
    public static let longestShardScanDelay = 60
}

/// The sizes and times at which erasure-coded PGs encode data. Simulation uses small ones.
public struct ErasureTuning: Hashable, Sendable {
    /// The chunk size of objects that fill a stripe.
    public var chunkSize = ErasureScheme.chunkSize
    /// Objects up to this size have no layout.
    public var plainSize = 32 << 10
    /// An overlay of this size is folded. At twice the size, writes wait for the fold.
    public var overlaySize = 1 << 20
    /// The most bytes of stripes in one fold.
    public var foldSize = 4 << 20
    /// An object that was not written for this long is folded if that is cheap, and frees `idleGain` bytes.
    public var idleMilliseconds: UInt64 = 10_000
    public var idleGain = 16 << 10
    /// An object that was not written for this long is folded if that frees `idleGain` bytes.
    public var longIdleMilliseconds: UInt64 = 3_600_000

    /// The production values.
    public init() {}
}
