import Wire

/// The unique ID of stored content: the gateway instance that wrote it, and a number that this instance assigned.
public struct BodyID: Hashable, Sendable, WireRecord {
    public var instance: UInt64
    public var number: UInt64
    /// The pool of the content; nil for `s3.data`. The records that hold an ID encode it separately.
    public var pool: PoolID?

    public init(instance: UInt64, number: UInt64, pool: PoolID? = nil) {
        (self.instance, self.number, self.pool) = (instance, number, pool)
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        instance = try fields.next(\.instance)
        number = try fields.next(\.number)
    }

    /// The RADOS object that stores a piece of the content.
    public func object(piece: UInt64) -> ObjectName {
        ObjectName("body.\(String(instance, radix: 16)).\(String(number, radix: 16)).\(String(piece, radix: 16))")
    }
}

/// Where the content of an object is.
public enum ContentLocation: Hashable, Sendable, WireValue {
    /// Inline in the index shard's omap. An empty object has no content entry.
    case inline
    /// In RADOS objects of its own, split into pieces of 2^`order` bytes.
    case body(BodyID, order: UInt8)
    /// In the parts listed by one attempt to complete the upload with this number.
    case upload(UInt64, attempt: UInt32)

    public init(from reader: inout ByteReader) throws(WireError) {
        let kind = try reader.readU8()
        switch kind {
        case 0: self = .inline
        case 1, 3:
            var body = try BodyID(from: &reader)
            let order = try reader.readU8()
            if kind == 3 { body.pool = PoolID(try reader.readI64()) }
            guard (12...27).contains(order) else { throw WireError("pieces of 2^\(order) bytes") }
            self = .body(body, order: order)
        case 2: self = .upload(try reader.readU64(), attempt: try reader.readU32())
        case let other: throw WireError("unknown content location \(other)")
        }
    }

    public func encode(into writer: inout ByteWriter) {
        switch self {
        case .inline: writer.writeU8(0)
        case .body(let body, let order):
            writer.writeU8(body.pool == nil ? 1 : 3)
            body.encode(into: &writer)
            writer.writeU8(order)
            if let pool = body.pool { writer.writeI64(pool.rawValue) }
        case .upload(let number, let attempt):
            writer.writeU8(2)
            writer.writeU64(number)
            writer.writeU32(attempt)
        }
    }
}
