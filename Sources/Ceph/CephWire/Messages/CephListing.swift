import Storage
import Wire

/// Where a client's listing of a pool is: objects lie in the order of their reversed hashes.
public struct CephCursor: Hashable, Sendable {
    /// The hash that the listing has come to.
    public var hash: UInt32
    /// Of this hash, the last name that it has listed, with its namespace; empty for none.
    public var name: Bytes
    public var namespace: Bytes
    /// Of this object, the last version that was gone past.
    public var snap: SnapID
    /// True behind all objects.
    public var isAtEnd: Bool
    /// The pool; nil before its first object.
    public var pool: PoolID?

    /// A position with these values.
    public init(
        hash: UInt32, name: Bytes = .empty, namespace: Bytes = .empty, snap: SnapID = .none, pool: PoolID
    ) {
        (self.hash, self.name, self.namespace, self.snap, self.pool) = (hash, name, namespace, snap, pool)
        isAtEnd = false
    }

    /// Behind all objects.
    public static let end: CephCursor = {
        var end = CephCursor(hash: 0, pool: PoolID(.min))
        end.isAtEnd = true
        return end
    }()

    /// Reads a position.
    public init(from reader: inout ByteReader) throws(WireError) {
        self = try reader.versioned("object", supported: 4) { r, _ throws(WireError) in
            _ = try r.readBytes(atMost: CephLimits.name)
            let name = try r.readBytes(atMost: CephLimits.name)
            let snap = SnapID(try r.readU64())
            let hash = try r.readU32()
            let isAtEnd = try r.readU8() != 0
            let namespace = try r.readBytes(atMost: CephLimits.name)
            let pool = PoolID(try r.readI64())
            var cursor = CephCursor(hash: hash, name: name, namespace: namespace, snap: snap, pool: pool)
            cursor.isAtEnd = isAtEnd
            if pool == PoolID(.min), !isAtEnd { cursor.pool = nil }
            return cursor
        }
    }

    /// Writes it.
    public func encode(into writer: inout ByteWriter) {
        writer.versioned(4, compatible: 3) { w in
            w.writeBytes(.empty)
            w.writeBytes(name)
            w.writeU64(snap.rawValue)
            w.writeU32(hash)
            w.writeBool(isAtEnd)
            w.writeBytes(namespace)
            w.writeI64((pool ?? PoolID(.min)).rawValue)
        }
    }
}

/// Objects of a pool, by namespace and name, and where to go on.
public struct CephListing: Sendable {
    public var next: CephCursor
    public var names: [(namespace: Bytes, name: Bytes)]

    /// A listing with these values.
    public init(next: CephCursor, names: [(namespace: Bytes, name: Bytes)]) {
        (self.next, self.names) = (next, names)
    }

    /// What the client gets.
    public var encoded: Bytes {
        .encoding { w in
            w.versioned(1) { w in
                next.encode(into: &w)
                w.writeArray(names) { w, object in
                    w.writeBytes(object.namespace)
                    w.writeBytes(object.name)
                    w.writeU32(0)
                }
            }
        }
    }
}
