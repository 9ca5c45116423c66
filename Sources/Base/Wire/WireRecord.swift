/// A record off the data path, with one list of fields for both directions:
///
///     init(fields: inout Fields<Self>) throws(WireError) {
///         let version = try fields.versioned("lease", supported: 2) { .skippable($0.note == nil ? 1 : 2) }
///         holder = try fields.next(\.holder, atMost: 64)
///         seconds = try fields.next(\.seconds)
///         if version >= 2 { note = try fields.next(\.note, atMost: 255) }
///         try fields.require(seconds > 0, "a lease of no time")
///     }
///
/// The decoder runs the list, and each call reads a field. The encoder runs it too: each call then writes a field of
/// the record and returns it, so the list takes the same branches. The encoder drops the copy that results.
///
/// Encoding cannot fail. So a check that a record in memory could fail must use `require`, and not `throw`.
public protocol WireRecord: WireValue {
    init(fields: inout Fields<Self>) throws(WireError)
}

extension WireRecord {
    public init(from reader: inout ByteReader) throws(WireError) {
        var fields = Fields<Self>(source: nil, reader: reader)
        try self.init(fields: &fields)
        fields.endSection()
        reader = fields.reader
    }

    public func encode(into writer: inout ByteWriter) {
        var fields = Fields(source: self, reader: ByteReader(.empty))
        swap(&fields.writer, &writer)
        do { _ = try Self(fields: &fields) } catch { preconditionFailure("a list of fields has thrown: \(error)") }
        fields.endSection()
        swap(&fields.writer, &writer)
    }

    /// Decodes the record at the start of `bytes`. Further bytes are ignored, unless the list calls `expectEnd`.
    public init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        try self.init(from: &reader)
    }

    public var encoded: Bytes { .encoding { encode(into: &$0) } }
}

/// The version in which a record is written, and the lowest version that its reader must support.
public struct SectionVersion {
    fileprivate let number: UInt8
    fileprivate let compatible: UInt8

    public init(_ number: UInt8, compatible: UInt8) { (self.number, self.compatible) = (number, compatible) }

    /// Older readers skip the fields that they do not know.
    public static func skippable(_ number: UInt8) -> Self { Self(number, compatible: 1) }

    /// Older readers refuse the record, because they would do harm by ignoring its new fields.
    public static func required(_ number: UInt8) -> Self { Self(number, compatible: number) }
}

/// Reads or writes the fields of one `WireRecord`. Limits and checks apply only to reading.
public struct Fields<Record>: ~Copyable {
    /// The record that is being written; nil while reading.
    public let source: Record?
    fileprivate var reader: ByteReader
    fileprivate var writer = ByteWriter(capacity: 0)
    /// The open section. Only the one for the current direction is ever set.
    private var readSection: ByteReader.Section?
    private var writtenSection: ByteWriter.Section?

    fileprivate init(source: Record?, reader: ByteReader) {
        self.source = source
        self.reader = reader
    }

    // MARK: Structure

    /// Puts the rest of the record into a versioned section, and returns the version that is read or written.
    @discardableResult
    public mutating func versioned(
        _ name: StaticString, supported: UInt8 = 1, writing version: (Record) -> SectionVersion = { _ in .skippable(1) }
    ) throws(WireError) -> UInt8 {
        precondition(readSection == nil && writtenSection == nil, "a record has one section")
        guard let source else {
            let section = try reader.beginSection(name, supported: supported)
            readSection = section
            return section.version
        }
        let version = version(source)
        writtenSection = writer.beginSection(version.number, compatible: version.compatible)
        return version.number
    }

    fileprivate mutating func endSection() {
        if let section = readSection.take() { reader.endSection(section) }
        if let section = writtenSection.take() { writer.endSection(section) }
    }

    /// Whether fields follow that were appended without a version. The reader asks whether bytes are left.
    public func continues(if isWritten: (Record) -> Bool = { _ in true }) -> Bool {
        source.map(isWritten) ?? (reader.remaining > 0)
    }

    /// Ends the section, if there is one, and refuses any bytes after the record.
    public mutating func expectEnd() throws(WireError) {
        endSection()
        if source == nil { try reader.expectEnd() }
    }

    /// Refuses a record that is read and does not meet the condition.
    public func require(_ condition: @autoclosure () -> Bool, _ error: @autoclosure () -> String) throws(WireError) {
        guard source != nil || condition() else { throw WireError(error()) }
    }

    // MARK: Fields

    public mutating func next<Value: WireValue>(_ path: KeyPath<Record, Value>) throws(WireError) -> Value {
        try derived(Value.self) { $0[keyPath: path] }
    }

    public mutating func next<Value: BoundedWireValue>(
        _ path: KeyPath<Record, Value>, atMost limit: Int
    ) throws(WireError) -> Value {
        try derived(Value.self, atMost: limit) { $0[keyPath: path] }
    }

    public mutating func next<Element: BoundedWireValue>(
        _ path: KeyPath<Record, [Element]>, atMost limit: Int, eachAtMost length: Int
    ) throws(WireError) -> [Element] {
        try next(path) { reader throws(WireError) in
            try reader.readArray(atMost: limit) { r throws(WireError) in try Element(from: &r, atMost: length) }
        } write: { writer, elements in
            writer.writeArray(elements) { $1.encode(into: &$0) }
        }
    }

    /// An enumeration, as its raw value. `unknown` gives the error for a raw value without a case.
    public mutating func next<Value: RawRepresentable>(
        _ path: KeyPath<Record, Value>, unknown: (Value.RawValue) -> String
    ) throws(WireError) -> Value where Value.RawValue: WireValue {
        let raw = try derived(Value.RawValue.self) { $0[keyPath: path].rawValue }
        guard let value = Value(rawValue: raw) else { throw WireError(unknown(raw)) }
        return value
    }

    /// An optional field without a byte for its presence. The version or `continues` has shown that it is there.
    public mutating func next<Value: WireValue>(present path: KeyPath<Record, Value?>) throws(WireError) -> Value {
        try derived(Value.self) { record in
            guard let value = record[keyPath: path] else { preconditionFailure("a field to be written is nil") }
            return value
        }
    }

    /// Another record, after its length in bytes.
    public mutating func next<Value: WireRecord>(
        embedded path: KeyPath<Record, Value>, atMost limit: Int
    ) throws(WireError) -> Value {
        try next(path) { reader throws(WireError) in
            try Value(decoding: try reader.readBytes(atMost: limit))
        } write: { writer, value in
            writer.writeBytes(value.encoded)
        }
    }

    /// A field with an encoding of its own.
    public mutating func next<Value>(
        _ path: KeyPath<Record, Value>, read: (inout ByteReader) throws(WireError) -> Value,
        write: (inout ByteWriter, Value) -> Void
    ) throws(WireError) -> Value {
        guard let value = source.map({ $0[keyPath: path] }) else { return try read(&reader) }
        write(&writer, value)
        return value
    }

    /// A field that is no property of the record, but is computed from it.
    public mutating func derived<Value: WireValue>(
        _: Value.Type, _ compute: (Record) -> Value
    ) throws(WireError) -> Value {
        guard let value = source.map(compute) else { return try Value(from: &reader) }
        value.encode(into: &writer)
        return value
    }

    public mutating func derived<Value: BoundedWireValue>(
        _: Value.Type, atMost limit: Int, _ compute: (Record) -> Value
    ) throws(WireError) -> Value {
        guard let value = source.map(compute) else { return try Value(from: &reader, atMost: limit) }
        value.encode(into: &writer)
        return value
    }
}
