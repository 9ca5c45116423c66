import Wire

/// The number of a base: an immutable, encoded state of an object's data in an erasure-coded pool.
///
/// The upper 32 bits are the epoch in which the primary made the base, and 24 bits count within that epoch. A PG has one
/// primary in each epoch, so no number is used twice. The lowest 8 bits are zero.
public struct BaseID: Hashable, Comparable, Sendable, CustomStringConvertible {
    public let rawValue: UInt64

    /// Before every base.
    public static let none = BaseID(rawValue: 0)

    public init(rawValue: UInt64) { self.rawValue = rawValue & ~0xff }

    /// The epoch in which the base was made.
    public var epoch: Epoch { Epoch(UInt32(rawValue >> 32)) }

    /// The number after this one; nil if the epoch has none left.
    public func next(in epoch: Epoch) -> BaseID? {
        let next = max(rawValue + 0x100, UInt64(epoch.rawValue) << 32)
        return next >> 32 == epoch.rawValue ? BaseID(rawValue: next) : nil
    }

    public var description: String { "\(rawValue >> 32).\(rawValue >> 8 & 0xff_ffff)" }

    public static func < (left: BaseID, right: BaseID) -> Bool { left.rawValue < right.rawValue }
}

/// One position's part of a base.
///
/// A shard is an object of the store. It has the hash and name of its object, and bit 62 set in the pool's number. So the
/// shards of a PG are one range, which splits and merges do not move. Its `snap` is the base's number, with the position in
/// the lowest 4 bits, and bit 7 set while it is partial.
public struct ShardID: Hashable, Sendable, CustomStringConvertible {
    /// The head of the object.
    public let object: ObjectID
    public let base: BaseID
    public let position: Int
    /// True for the temporary name of a shard that is being rebuilt.
    public let isPartial: Bool

    public init(_ object: ObjectID, _ base: BaseID, position: Int, isPartial: Bool = false) {
        (self.object, self.base, self.position, self.isPartial) = (object.head, base, position, isPartial)
    }

    /// The shard that the store has under this ID; nil for any other object.
    public init?(stored id: ObjectID) {
        guard let pool = id.pool.poolOfShards else { return nil }
        self.init(
            ObjectID(pool: pool, hash: id.hash, name: id.name), BaseID(rawValue: id.snap.rawValue),
            position: Int(id.snap.rawValue & 0xf), isPartial: id.snap.rawValue & 0x80 != 0)
    }

    /// The shard's ID in the store.
    public var stored: ObjectID {
        object.inShardPool.at(SnapID(base.rawValue | UInt64(position) | (isPartial ? 0x80 : 0)))
    }

    public var description: String { "\(object) base \(base) shard \(position)\(isPartial ? " (partial)" : "")" }
}

extension PoolID {
    private static let shardBit: Int64 = 1 << 62

    /// The number under which stores keep the shards of this pool.
    public var shardPool: PoolID { PoolID(rawValue | Self.shardBit) }

    /// The pool whose shards are kept under this number; nil for any other number.
    public var poolOfShards: PoolID? { rawValue >> 62 == 1 ? PoolID(rawValue & ~Self.shardBit) : nil }
}

extension ObjectID {
    /// The same hash, name and snapshot among the pool's shards.
    public var inShardPool: ObjectID { ObjectID(pool: pool.shardPool, hash: hash, name: name, snap: snap) }
}

extension ObjectRange {
    /// Where stores keep the shards of these objects.
    public var shards: ObjectRange { ObjectRange(pool: pool.shardPool, seed: seed, bits: bits) }
}
