/// A value with one encoding, whose decoder needs no limit from its caller.
public protocol WireValue {
    init(from reader: inout ByteReader) throws(WireError)
    func encode(into writer: inout ByteWriter)
}

/// A value whose encoding begins with a u32 length or count. Its decoder checks that against a limit before it allocates.
public protocol BoundedWireValue {
    init(from reader: inout ByteReader, atMost limit: Int) throws(WireError)
    func encode(into writer: inout ByteWriter)
}

extension WireValue where Self: FixedWidthInteger & BitwiseCopyable {
    public init(from reader: inout ByteReader) throws(WireError) { self = try reader.load(Self.self) }
    public func encode(into writer: inout ByteWriter) { writer.store(self) }
}

extension UInt8: WireValue {}
extension UInt16: WireValue {}
extension UInt32: WireValue {}
extension UInt64: WireValue {}
extension Int32: WireValue {}
extension Int64: WireValue {}

extension Bool: WireValue {
    public init(from reader: inout ByteReader) throws(WireError) { self = try reader.readBool() }
    public func encode(into writer: inout ByteWriter) { writer.writeBool(self) }
}

extension WireValue where Self: Identifier, RawValue: WireValue {
    public init(from reader: inout ByteReader) throws(WireError) { self.init(rawValue: try RawValue(from: &reader)) }
    public func encode(into writer: inout ByteWriter) { rawValue.encode(into: &writer) }
}

extension Bytes: BoundedWireValue {
    public init(from reader: inout ByteReader, atMost limit: Int) throws(WireError) {
        self = try reader.readBytes(atMost: limit)
    }

    public func encode(into writer: inout ByteWriter) { writer.writeBytes(self) }
}

extension String: BoundedWireValue {
    public init(from reader: inout ByteReader, atMost limit: Int) throws(WireError) {
        self = try reader.readString(atMost: limit)
    }

    public func encode(into writer: inout ByteWriter) { writer.writeString(self) }
}

extension Name: BoundedWireValue {
    public init(from reader: inout ByteReader, atMost limit: Int) throws(WireError) {
        self = try reader.readName(atMost: limit)
    }

    public func encode(into writer: inout ByteWriter) { writer.writeName(self) }
}

extension Optional: WireValue where Wrapped: WireValue {
    public init(from reader: inout ByteReader) throws(WireError) {
        self = try reader.readOptional { r throws(WireError) in try Wrapped(from: &r) }
    }

    public func encode(into writer: inout ByteWriter) { writer.writeOptional(self) { $1.encode(into: &$0) } }
}

extension Optional: BoundedWireValue where Wrapped: BoundedWireValue {
    public init(from reader: inout ByteReader, atMost limit: Int) throws(WireError) {
        self = try reader.readOptional { r throws(WireError) in try Wrapped(from: &r, atMost: limit) }
    }

    public func encode(into writer: inout ByteWriter) { writer.writeOptional(self) { $1.encode(into: &$0) } }
}

extension Array: BoundedWireValue where Element: WireValue {
    public init(from reader: inout ByteReader, atMost limit: Int) throws(WireError) {
        self = try reader.readArray(atMost: limit) { r throws(WireError) in try Element(from: &r) }
    }

    public func encode(into writer: inout ByteWriter) { writer.writeArray(self) { $1.encode(into: &$0) } }
}

/// The entries are written in the order of their keys. If a key is read twice, its last value counts.
extension Dictionary: BoundedWireValue where Key: WireValue & Comparable, Value: WireValue {
    public init(from reader: inout ByteReader, atMost limit: Int) throws(WireError) {
        let entries = try reader.readArray(atMost: limit) { r throws(WireError) in
            (try Key(from: &r), try Value(from: &r))
        }
        self.init(entries) { $1 }
    }

    public func encode(into writer: inout ByteWriter) {
        writer.writeArray(sorted { $0.key < $1.key }) { w, entry in
            entry.key.encode(into: &w)
            entry.value.encode(into: &w)
        }
    }
}
