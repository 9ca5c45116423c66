import ClusterMap
import Storage
import Wire

/// The cursor of a pool listing. Pools are listed in storage order, independently of their PGs, so a split or merge
/// during the listing skips nothing.
public struct ListingPosition: Hashable, Sendable {
    /// The listing continues with the objects of this reversed hash and greater ones.
    public var reversedHash: UInt32
    /// If set, the listing continues after this object.
    public var after: ObjectID?

    /// The position of the first object with a reversed hash.
    public init(_ reversedHash: UInt32) { self.reversedHash = reversedHash }

    /// The position after an object.
    public init(after object: ObjectID) {
        reversedHash = object.reversedHash
        after = object
    }

    /// The seed of the PG that contains the position, in a pool of `count` PGs.
    public func seed(of count: UInt32) -> UInt32 { Pool.stableModulo(reversedHash.bitReversed, count) }

    /// The step that asks the PG `seed` for the next objects.
    public func step(_ seed: UInt32, of count: UInt32, in pool: PoolID, prefix: Bytes, limit: UInt32) -> ObjectOperation
    {
        step(in: PGID(pool: pool, seed: seed), prefix: prefix, limit: limit)
    }

    /// The step that asks for the next objects, given the PG that contains the position.
    public func step(in pg: PGID, prefix: Bytes, limit: UInt32) -> ObjectOperation {
        var after = after
        // The PG's seed is also its first hash in storage order.
        if after == nil, pg.seed.bitReversed != reversedHash {
            // This ID sorts before every object with the hash, since no object has this snapshot ID.
            after = ObjectID(pool: pg.pool, hash: reversedHash.bitReversed, name: ObjectName("\0"), snap: .none)
        }
        return .listObjects(after: after, prefix: prefix, limit: limit)
    }
}

/// One page of a pool listing.
public struct ObjectListing: Sendable {
    /// The names found.
    public var names: [ObjectName]
    /// Where to continue; nil at the end of the pool.
    public var next: ListingPosition?

    /// Decodes a PG's reply to `ListingPosition.step`. Nil if the position now belongs to another PG.
    public init?(decoding output: Bytes, of seed: UInt32, in pool: PoolID, from position: ListingPosition)
        throws(WireError)
    {
        var reader = ByteReader(output)
        names = try reader.readArray(atMost: Int(OperationLimits.listing)) { r throws(WireError) in
            try ObjectName(from: &r)
        }
        let last = try reader.readOptional { r throws(WireError) in try ObjectID(from: &r) }
        let bits = Int(try reader.readU8())
        try reader.expectEnd()
        guard bits <= 32, bits == 32 || seed >> UInt32(bits) == 0 else {
            throw WireError("PG \(seed) has \(bits) bits")
        }
        let range = ObjectRange(pool: pool, seed: seed, bits: bits)
        guard (range.firstReversedHash...range.lastReversedHash).contains(position.reversedHash) else { return nil }
        if let last {
            guard last.reversedHash >= position.reversedHash else { throw WireError("a listing goes back to \(last)") }
            next = ListingPosition(after: last)
        } else {
            next = range.lastReversedHash == .max ? nil : ListingPosition(range.lastReversedHash + 1)
        }
    }
}
