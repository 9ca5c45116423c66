import Wire

/// Changes that an object store applies in one atomic, durable step: after a crash, either all of them are there or
/// none.
///
/// The operations are applied in order. The caller has checked their arguments. If an operation cannot apply, such as a
/// write past the object limit, a store treats this as a broken invariant, never as a user's error.
public struct Transaction: Sendable {
    /// One step. The first step that stores something in an object creates it. The enum is indirect, because a write
    /// passes its steps on many times, and each time then copies only a reference.
    public indirect enum Operation: Sendable, Equatable {
        /// Creates the object with size 0 if it does not exist.
        case touch(ObjectID)
        /// Puts `data` at `offset`. The object grows if it ends before the end of the data.
        case write(ObjectID, offset: UInt64, data: Bytes)
        /// Makes a range read as zeros and frees the space of whole blocks in it. Never grows the object.
        case zero(ObjectID, offset: UInt64, length: UInt64)
        /// Sets the size. Growth reads as zeros; what is cut off is freed.
        case truncate(ObjectID, size: UInt64)
        /// Removes the object with its attributes and omap. Does nothing if there is no object.
        case remove(ObjectID)
        /// Sets one attribute. Attributes are small, and are stored and read with the object's record.
        case setAttribute(ObjectID, name: Name, value: Bytes)
        case removeAttribute(ObjectID, name: Name)
        /// Sets omap entries of the object.
        case setOmap(ObjectID, entries: [KeyValue])
        case removeOmap(ObjectID, keys: [Bytes])
        /// Removes the omap keys in `from ..< to`; without `to`, all from `from` on.
        case removeOmapRange(ObjectID, from: Bytes, to: Bytes?)
        case clearOmap(ObjectID)
        /// Makes the second object equal to the first as it is now, with its attributes and omap. The second loses what
        /// it had before. Data is shared until either changes; the omap is copied. If the first object does not exist,
        /// the second is removed. Cloning an object onto itself does nothing.
        case clone(ObjectID, to: ObjectID)
        /// Copies the bytes `offset ..< offset + length` of the first object, as they are now, to `at` in the second,
        /// which may be the same object. Holes remain holes. The second is created if necessary, and grows if it ends
        /// before the end of the copied range. Bytes beyond the end of the first are left out; if there is no first
        /// object, nothing happens. Whole units are shared until either changes, if both ranges begin at the same
        /// offset within a unit.
        case cloneRange(ObjectID, to: ObjectID, offset: UInt64, length: UInt64, at: UInt64)
        /// Sets keys in the PG's own omap (its log and info). The first key creates the PG.
        case setPGKeys(PGID, entries: [KeyValue])
        /// Removes the PG's keys in `from ..< to`.
        case removePGKeys(PGID, from: Bytes, to: Bytes)
        /// Removes every key of the PG, which is then no longer listed. The caller removes its objects first, one by
        /// one.
        case removeGroup(PGID)
    }

    public var operations: [Operation]
    /// The PG log entry for the operations: a PG key that is set after them. It is a separate field, so that adding it
    /// to a received transaction does not copy the operations. Not encoded.
    public var logEntry: (group: PGID, entry: KeyValue)?
    /// True for a copy of existing data, which is unlikely to change soon. A store packs its scattered blocks at once.
    /// This is not sent to other OSDs.
    package var isCold = false

    @inlinable
    public init(_ operations: [Operation] = []) {
        self.operations = operations
    }
}

/// A named value kept with an object.
public struct Attribute: Hashable, Sendable {
    public var name: Name
    public var value: Bytes

    public init(_ name: Name, _ value: Bytes) {
        self.name = name
        self.value = value
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        name = try reader.readName(atMost: StorageLimits.attributeName)
        value = try reader.readBytes(atMost: StorageLimits.attributeValue)
    }

    public func encode(into writer: inout ByteWriter) {
        writer.writeName(name)
        writer.writeBytes(value)
    }
}

/// An omap entry: a key with its value.
public struct KeyValue: Hashable, Sendable {
    public var key: Bytes
    public var value: Bytes

    @inlinable
    public init(_ key: Bytes, _ value: Bytes) {
        self.key = key
        self.value = value
    }
}

extension Transaction {
    /// Bytes of object data that the operations carry in writes shorter than `limit`.
    public func dataSize(inRunsBelow limit: Int) -> Int {
        operations.reduce(0) { sum, operation in
            if case .write(_, _, let data) = operation, data.count < limit { sum + data.count } else { sum }
        }
    }

    /// Bytes that the operations may occupy, not counting whole units at the ends of ranges, and the number of ranges.
    /// A range that is zeroed, cut off or cloned may end within a unit that is shared with another object, which must
    /// then be copied.
    public var spaceNeeded: (bytes: Int, ranges: Int) {
        var bytes = 0, ranges = 0
        for operation in operations {
            switch operation {
            case .write(_, _, let data):
                bytes += data.count
                ranges += 1
            case .zero, .truncate:
                ranges += 1
            case .cloneRange(_, _, _, let length, _):
                bytes += Int(length)
                ranges += 1
            case .touch, .remove, .setAttribute, .removeAttribute, .setOmap, .removeOmap, .removeOmapRange, .clearOmap,
                .clone, .setPGKeys, .removePGKeys, .removeGroup:
                break
            }
        }
        return (bytes, ranges)
    }

    private enum Tag: UInt8 {
        case touch = 1, write, zero, truncate, remove, setAttribute, removeAttribute, setOmap, removeOmap, clearOmap
        case setPGKeys, removePGKeys, removeGroup, removeOmapRange, clone, cloneRange
    }

    /// The transaction, with the data of writes inside it.
    public func encode(into writer: inout ByteWriter) {
        writer.writeArray(operations) { writer, operation in Self.encode(operation, into: &writer) }
    }

    private static func encode(_ operation: Operation, into writer: inout ByteWriter) {
        func tag(_ tag: Tag, _ object: ObjectID, _ writer: inout ByteWriter) {
            writer.writeU8(tag.rawValue)
            object.encode(into: &writer)
        }
        switch operation {
        case .touch(let object):
            tag(.touch, object, &writer)
        case .write(let object, let offset, let data):
            tag(.write, object, &writer)
            writer.writeU64(offset)
            writer.writeBytes(data)
        case .zero(let object, let offset, let length):
            tag(.zero, object, &writer)
            writer.writeU64(offset)
            writer.writeU64(length)
        case .truncate(let object, let size):
            tag(.truncate, object, &writer)
            writer.writeU64(size)
        case .remove(let object):
            tag(.remove, object, &writer)
        case .setAttribute(let object, let name, let value):
            tag(.setAttribute, object, &writer)
            writer.writeName(name)
            writer.writeBytes(value)
        case .removeAttribute(let object, let name):
            tag(.removeAttribute, object, &writer)
            writer.writeName(name)
        case .setOmap(let object, let entries):
            tag(.setOmap, object, &writer)
            writer.writeArray(entries) { $1.encode(into: &$0) }
        case .removeOmap(let object, let keys):
            tag(.removeOmap, object, &writer)
            writer.writeArray(keys) { $0.writeBytes($1) }
        case .removeOmapRange(let object, let from, let to):
            tag(.removeOmapRange, object, &writer)
            writer.writeBytes(from)
            writer.writeOptional(to) { $0.writeBytes($1) }
        case .clearOmap(let object):
            tag(.clearOmap, object, &writer)
        case .clone(let object, let target):
            tag(.clone, object, &writer)
            target.encode(into: &writer)
        case .cloneRange(let object, let target, let offset, let length, let at):
            tag(.cloneRange, object, &writer)
            target.encode(into: &writer)
            for value in [offset, length, at] { writer.writeU64(value) }
        case .setPGKeys(let pg, let entries):
            writer.writeU8(Tag.setPGKeys.rawValue)
            pg.encode(into: &writer)
            writer.writeArray(entries) { $1.encode(into: &$0) }
        case .removePGKeys(let pg, let from, let to):
            writer.writeU8(Tag.removePGKeys.rawValue)
            pg.encode(into: &writer)
            writer.writeBytes(from)
            writer.writeBytes(to)
        case .removeGroup(let pg):
            writer.writeU8(Tag.removeGroup.rawValue)
            pg.encode(into: &writer)
        }
    }

    /// Decodes what `encode` wrote; everything is bounded by `StorageLimits`.
    ///
    /// - Parameter object: the object that most of the operations are about, if that is known.
    public init(from reader: inout ByteReader, about object: ObjectID? = nil) throws(WireError) {
        operations = try reader.readArray(atMost: StorageLimits.operations) { r throws(WireError) in
            try Self.decodeOperation(from: &r, about: object)
        }
    }

    private static func decodeOperation(
        from reader: inout ByteReader, about expected: ObjectID?
    ) throws(WireError) -> Operation {
        let raw = try reader.readU8()
        guard let tag = Tag(rawValue: raw) else { throw WireError("unknown store operation \(raw)") }
        switch tag {
        case .setPGKeys, .removePGKeys, .removeGroup:
            return try decodePGOperation(tag, from: &reader)
        default:
            break
        }
        let object =
            if let expected { try ObjectID(from: &reader, like: expected) } else { try ObjectID(from: &reader) }
        switch tag {
        case .touch:
            return .touch(object)
        case .write:
            let offset = try reader.readU64()
            let data = try reader.readBytes(atMost: StorageLimits.writeSize)
            try StorageLimits.check(offset: offset, length: UInt64(data.count))
            return .write(object, offset: offset, data: data)
        case .zero:
            let (offset, length) = (try reader.readU64(), try reader.readU64())
            try StorageLimits.check(offset: offset, length: length)
            return .zero(object, offset: offset, length: length)
        case .truncate:
            let size = try reader.readU64()
            try StorageLimits.check(offset: size, length: 0)
            return .truncate(object, size: size)
        case .remove:
            return .remove(object)
        case .setAttribute:
            let name = try reader.readName(atMost: StorageLimits.attributeName)
            return .setAttribute(object, name: name, value: try reader.readBytes(atMost: StorageLimits.attributeValue))
        case .removeAttribute:
            return .removeAttribute(object, name: try reader.readName(atMost: StorageLimits.attributeName))
        case .setOmap:
            return .setOmap(object, entries: try Self.decodeEntries(from: &reader))
        case .removeOmap:
            let keys = try reader.readArray(atMost: StorageLimits.omapEntries) { r throws(WireError) in
                try r.readBytes(atMost: StorageLimits.omapKey)
            }
            return .removeOmap(object, keys: keys)
        case .removeOmapRange:
            let from = try reader.readBytes(atMost: StorageLimits.omapKey)
            let to = try reader.readOptional { r throws(WireError) in try r.readBytes(atMost: StorageLimits.omapKey) }
            return .removeOmapRange(object, from: from, to: to)
        case .clearOmap:
            return .clearOmap(object)
        case .clone:
            return .clone(object, to: try ObjectID(from: &reader))
        case .cloneRange:
            let target = try ObjectID(from: &reader)
            let (offset, length, at) = (try reader.readU64(), try reader.readU64(), try reader.readU64())
            try StorageLimits.check(offset: offset, length: length)
            try StorageLimits.check(offset: at, length: length)
            return .cloneRange(object, to: target, offset: offset, length: length, at: at)
        case .setPGKeys, .removePGKeys, .removeGroup:
            preconditionFailure("\(tag) is decoded before")
        }
    }

    private static func decodePGOperation(_ tag: Tag, from reader: inout ByteReader) throws(WireError) -> Operation {
        let pg = try PGID(from: &reader)
        switch tag {
        case .setPGKeys:
            return .setPGKeys(pg, entries: try decodeEntries(from: &reader))
        case .removePGKeys:
            let from = try reader.readBytes(atMost: StorageLimits.omapKey)
            return .removePGKeys(pg, from: from, to: try reader.readBytes(atMost: StorageLimits.omapKey))
        default:
            return .removeGroup(pg)
        }
    }

    private static func decodeEntries(from reader: inout ByteReader) throws(WireError) -> [KeyValue] {
        try reader.readArray(atMost: StorageLimits.omapEntries) { r throws(WireError) in try KeyValue(from: &r) }
    }
}

extension KeyValue {
    public func encode(into writer: inout ByteWriter) {
        writer.writeBytes(key)
        writer.writeBytes(value)
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        key = try reader.readBytes(atMost: StorageLimits.omapKey)
        value = try reader.readBytes(atMost: StorageLimits.omapValue)
    }
}

extension Transaction.Operation {
    /// The object that the operation changes; nil for a PG's own keys.
    @inlinable
    package var object: ObjectID? {
        switch self {
        case .touch(let object), .write(let object, _, _), .zero(let object, _, _), .truncate(let object, _),
            .remove(let object), .setAttribute(let object, _, _), .removeAttribute(let object, _),
            .setOmap(let object, _), .removeOmap(let object, _), .clearOmap(let object),
            .removeOmapRange(let object, _, _),
            .clone(_, let object), .cloneRange(_, let object, _, _, _):
            object
        case .setPGKeys, .removePGKeys, .removeGroup: nil
        }
    }
}

extension Transaction {
    /// A transaction with `isCold`.
    package init(cold operations: [Operation]) {
        self.init(operations)
        isCold = true
    }
}
