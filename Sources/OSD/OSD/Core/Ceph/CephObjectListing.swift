import CephWire
import Protocol
import Storage
import Wire

/// A Ceph client's listing of a pool, PG by PG. The client continues at the returned cursor, so the last reply for a PG
/// points to the start of the next.
struct CephObjectListing {
    /// The request's only step.
    let step: ObjectOperation
    private let pg: PGID
    private let position: ListingPosition
    private let namespace: Bytes

    /// The namespace that stands for all namespaces.
    private static let all = Bytes([1])

    /// Nil for a request of another kind.
    init?(_ request: CephObjectRequest) throws(WireError) {
        guard request.operations.count == 1, request.operations[0].code == CephOperation.Code.listObjects.rawValue
        else { return nil }
        (pg, namespace) = (request.group, request.namespace)
        var reader = ByteReader(request.operations[0].input)
        let cursor = try CephCursor(from: &reader)
        position = try cursor.position(in: pg.pool)
        let prefix =
            namespace.isEmpty || namespace == Self.all
            ? .empty : Bytes(namespace.array + [ObjectName.namespaceSeparator])
        let limit = UInt32(clamping: max(1, min(request.operations[0].values.0, UInt64(OperationLimits.listing))))
        step = position.step(in: pg, prefix: prefix, limit: limit)
    }

    var spansNamespaces: Bool { namespace == Self.all }

    /// A placeholder object that routes the request to the PG.
    var object: ObjectID { ObjectID(pool: pg.pool, hash: pg.seed, name: ObjectName("group")) }

    /// The reply to the client: the result (1 at the end of a PG) and the names.
    func makeReply(_ output: Bytes) throws(WireError) -> (result: Int32, output: Bytes) {
        guard let listing = try ObjectListing(decoding: output, of: pg.seed, in: pg.pool, from: position) else {
            // The pool's `pg_num` has changed. The client will learn that from a newer map.
            return (0, CephListing(next: CephCursor(position, in: pg.pool), names: []).encoded)
        }
        let names = listing.names.map { name -> (namespace: Bytes, name: Bytes) in
            guard let separator = name.bytes.firstIndex(of: ObjectName.namespaceSeparator) else {
                return (.empty, Bytes(name.bytes))
            }
            return (Bytes(Array(name.bytes[..<separator])), Bytes(Array(name.bytes[(separator + 1)...])))
        }
        let wanted = namespace == Self.all ? names : names.filter { $0.namespace == namespace }
        let next = listing.next.map { CephCursor($0, in: pg.pool) } ?? .end
        return (listing.next?.after == nil ? 1 : 0, CephListing(next: next, names: wanted).encoded)
    }
}

extension CephCursor {
    fileprivate init(_ position: ListingPosition, in pool: PoolID) {
        self.init(hash: position.reversedHash.bitReversed, pool: pool)
        guard let after = position.after else { return }
        // The namespace may stay in the name: only this OSD reads it again.
        (name, snap) = (Bytes(after.name.bytes), after.snap)
    }

    fileprivate func position(in pool: PoolID) throws(WireError) -> ListingPosition {
        guard self.pool != nil else { return ListingPosition(0) }
        guard !isAtEnd else { throw WireError("a listing past its end") }
        guard !name.isEmpty else { return ListingPosition(hash.bitReversed) }
        let full = namespace.isEmpty ? name.array : namespace.array + [ObjectName.namespaceSeparator] + name.array
        guard let name = ObjectName(full) else { throw WireError("a listing after a name of \(full.count) bytes") }
        return ListingPosition(after: ObjectID(pool: pool, hash: hash, name: name, snap: snap))
    }
}
