/// Encodes little-endian values into growing storage; `finish()` hands the storage over without a copy. A writer of a
/// payload does not copy long byte ranges ("runs"), but refers to them.
public struct ByteWriter: ~Copyable {
    @usableFromInline var storage: ByteStorage
    @usableFromInline var capacity: Int
    /// Bytes written so far, without the runs.
    public private(set) var count: Int
    /// The runs that are referenced instead of copied, their total size, and the minimum length of such a run.
    private var runs: [Payload.Run] = []
    @usableFromInline var runBytes = 0
    @usableFromInline var shortestRun = Int.max

    /// A writer that holds `capacity` bytes before it grows.
    public init(capacity: Int = 256) {
        storage = capacity > 0 ? ByteStorage.allocate(capacity) : Bytes.empty.storage
        self.capacity = capacity
        count = 0
    }

    /// A writer of a payload, with an initial `capacity` for the copied bytes.
    public init(ofPayload capacity: Int) {
        self.init(capacity: capacity)
        shortestRun = Payload.shortestRun
    }

    @usableFromInline
    mutating func appendWithoutCopy(to bytes: Bytes) {
        runs.append(Payload.Run(position: count, bytes: bytes))
        runBytes += bytes.count
        if runs.count == Payload.mostRuns { shortestRun = .max }
    }

    @usableFromInline
    mutating func grow(_ needed: Int) {
        let newCapacity = max(capacity * 2, count + needed, 64)
        let larger = ByteStorage.allocate(newCapacity)
        UnsafeMutableRawPointer(larger.base).copyMemory(from: storage.base, byteCount: count)
        storage = larger
        capacity = newCapacity
    }

    @inlinable
    mutating func advance(_ size: Int) -> UnsafeMutableRawPointer {
        if capacity - count < size { grow(size) }
        let destination = UnsafeMutableRawPointer(storage.base + count)
        setCount(count + size)
        return destination
    }

    @usableFromInline
    mutating func setCount(_ value: Int) { count = value }

    @inlinable
    mutating func store<T: FixedWidthInteger & BitwiseCopyable>(_ value: T) {
        advance(MemoryLayout<T>.size).storeBytes(of: value.littleEndian, as: T.self)
    }

    @inlinable public mutating func writeU8(_ value: UInt8) { store(value) }
    @inlinable public mutating func writeU16(_ value: UInt16) { store(value) }
    @inlinable public mutating func writeU32(_ value: UInt32) { store(value) }
    @inlinable public mutating func writeU64(_ value: UInt64) { store(value) }
    @inlinable public mutating func writeI32(_ value: Int32) { store(value) }
    @inlinable public mutating func writeI64(_ value: Int64) { store(value) }
    @inlinable public mutating func writeBool(_ value: Bool) { store(value ? 1 as UInt8 : 0) }

    /// Writes the bytes without a length prefix.
    @inlinable
    public mutating func writeRaw(_ bytes: Bytes) {
        guard bytes.count < shortestRun else { return appendWithoutCopy(to: bytes) }
        bytes.withUnsafeBytes { writeRaw($0) }
    }

    /// Writes the bytes without a length prefix.
    @inlinable
    public mutating func writeRaw(_ bytes: UnsafeRawBufferPointer) {
        guard let from = bytes.baseAddress, bytes.count > 0 else { return }
        advance(bytes.count).copyMemory(from: from, byteCount: bytes.count)
    }

    /// Writes a payload. A payload writer does not copy its long runs.
    public mutating func writeRaw(_ payload: Payload) {
        var position = 0
        for run in payload.runs {
            writeRaw(payload.copied[position..<run.position])
            writeRaw(run.bytes)
            position = run.position
        }
        writeRaw(payload.copied[position..<payload.copied.count])
    }

    /// Lets `body` write up to `limit` bytes in place. It returns how many it wrote.
    @inlinable
    public mutating func writeRaw(atMost limit: Int, _ body: (UnsafeMutableRawBufferPointer) -> Int) {
        let destination = advance(limit)
        let written = body(UnsafeMutableRawBufferPointer(start: destination, count: limit))
        precondition(written >= 0 && written <= limit, "\(written) of \(limit) bytes written")
        setCount(count - limit + written)
    }

    /// A u32 length, then the bytes.
    @inlinable
    public mutating func writeBytes(_ bytes: Bytes) {
        writeU32(UInt32(bytes.count))
        writeRaw(bytes)
    }

    /// A u32 length, then UTF-8.
    public mutating func writeString(_ text: String) {
        var text = text
        text.withUTF8 { utf8 in
            writeU32(UInt32(utf8.count))
            writeRaw(UnsafeRawBufferPointer(utf8))
        }
    }

    /// A u32 count, then the elements.
    @inlinable
    public mutating func writeArray<Elements: Collection>(
        _ elements: Elements, _ element: (inout ByteWriter, Elements.Element) -> Void
    ) {
        writeU32(UInt32(elements.count))
        for each in elements { element(&self, each) }
    }

    /// A byte for presence, then the value.
    @inlinable
    public mutating func writeOptional<Value>(_ value: Value?, _ body: (inout ByteWriter, Value) -> Void) {
        writeBool(value != nil)
        if let value { body(&self, value) }
    }

    /// A section with its version, the lowest version that a reader needs, and its length, so that older readers can
    /// skip fields that they do not know.
    @inlinable
    public mutating func versioned(_ version: UInt8, compatible: UInt8 = 1, _ body: (inout ByteWriter) -> Void) {
        let section = beginSection(version, compatible: compatible)
        body(&self)
        endSection(section)
    }

    /// An open section: the position of its length, and the bytes in the runs before it.
    @usableFromInline typealias Section = (position: Int, runBytes: Int)

    @inlinable @inline(__always)
    mutating func beginSection(_ version: UInt8, compatible: UInt8) -> Section {
        writeU8(version)
        writeU8(compatible)
        let section = (count, runBytes)
        writeU32(0)
        return section
    }

    @inlinable @inline(__always)
    mutating func endSection(_ section: Section) {
        patchU32(UInt32(count - section.position - 4 + runBytes - section.runBytes), at: section.position)
    }

    /// Overwrites four bytes written before, for a length or checksum known only later.
    @inlinable
    public mutating func patchU32(_ value: UInt32, at position: Int) {
        precondition(position >= 0 && position + 4 <= count, "patch at \(position) of \(count) bytes")
        UnsafeMutableRawPointer(storage.base + position).storeBytes(of: value.littleEndian, as: UInt32.self)
    }

    /// What has been written from `start` on. The writer can append more, but must not patch these bytes any more.
    package func written(from start: Int) -> Bytes {
        precondition(runBytes == 0 && start >= 0 && start <= count, "bytes from \(start) of \(count)")
        return Bytes(storage: storage, start: start, count: count - start)
    }

    /// Returns the written bytes, and consumes the writer.
    @inlinable
    public consuming func finish() -> Bytes {
        precondition(runBytes == 0, "a payload is no single run of bytes")
        return Bytes(storage: storage, start: 0, count: count)
    }

    /// Returns the written payload, and consumes the writer.
    public consuming func finishPayload() -> Payload {
        Payload(copied: Bytes(storage: storage, start: 0, count: count), runs: runs, count: count + runBytes)
    }
}

extension Bytes {
    /// The bytes that `body` writes.
    @inlinable
    public static func encoding(capacity: Int = 256, _ body: (inout ByteWriter) -> Void) -> Bytes {
        var writer = ByteWriter(capacity: capacity)
        body(&writer)
        return writer.finish()
    }
}
