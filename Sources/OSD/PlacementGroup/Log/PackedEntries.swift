import DequeModule
import Protocol
import Storage
import Wire

/// Log entries in the order of their versions, packed: an entry for an image's object takes some 25 bytes, while a
/// `LogEntry` takes 200 with its name.
///
/// The newest entries are kept unpacked until there are `entriesPerChunk` of them, which are then packed together.
/// Each is stored as its differences from the first entry of its chunk, so that each can be read alone.
///
/// | bytes | what |
/// |---|---|
/// | 1 | kind, and which of the fields marked ? differ or are present |
/// | varint | the version's counter, relative to the first entry's |
/// | varint ? | the version's epoch |
/// | varint, varint ? | epoch and counter of the prior version |
/// | 8 ? | the request's client |
/// | varint | the request's number, relative to the first entry's, with its sign |
/// | varint ? | errno |
/// | 8, 8 ? | pool and snapshot |
/// | 4 | hash |
/// | varint, varint, … | the name: length of the prefix shared with the first entry's, suffix length, suffix |
/// | varint, varint | the first changed block and their number, unless the entry ends before |
///
/// Varints are LEB128; signed ones are zigzag-encoded first.
package struct PackedEntries: Sendable {
    static let entriesPerChunk = 64

    fileprivate struct Chunk {
        let first: LogEntry
        /// The entries, without gaps.
        var bytes: [UInt8] = []
        /// The end offset of each entry.
        var ends: [UInt16] = []

        func start(of index: Int) -> Int { index == 0 ? 0 : Int(ends[index - 1]) }
    }

    private var chunks: Deque<Chunk> = []
    /// The newest entries, which are not packed yet.
    private var newest: [LogEntry] = []
    /// How many entries at the beginning of the first chunk are no longer in the log; 0 without chunks.
    private var skipped = 0

    package var count: Int { chunks.count * Self.entriesPerChunk - skipped + newest.count }

    // MARK: Both ends

    mutating func append(_ entry: LogEntry) {
        newest.append(entry)
        guard newest.count == Self.entriesPerChunk else { return }
        chunks.append(Chunk(newest))
        newest.removeAll(keepingCapacity: true)
    }

    mutating func removeFirst(_ number: Int) {
        precondition(number <= count, "\(number) of \(count) entries")
        skipped += number
        while skipped >= Self.entriesPerChunk, !chunks.isEmpty {
            chunks.removeFirst()
            skipped -= Self.entriesPerChunk
        }
        if chunks.isEmpty {
            newest.removeFirst(skipped)
            skipped = 0
        }
    }

    mutating func removeLast() {
        if newest.isEmpty, let last = chunks.popLast() {
            newest = (0..<Self.entriesPerChunk).map { last.entry(at: $0) }
            if chunks.isEmpty {
                newest.removeFirst(skipped)
                skipped = 0
            }
        }
        newest.removeLast()
    }

    // MARK: Lookups

    /// Index of the first entry after `version`.
    func index(after version: Version) -> Int {
        var low = 0
        var high = count
        while low < high {
            let middle = (low + high) / 2
            if self.version(at: middle) <= version { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// Decodes only the version of an entry.
    func version(at index: Int) -> Version {
        let (chunk, within) = locate(of: index)
        return chunk < chunks.count ? chunks[chunk].version(at: within) : newest[within].version
    }

    /// What the log remembers of an entry after it has been trimmed.
    func request(at index: Int) -> RecordedRequest {
        let (chunk, within) = locate(of: index)
        guard chunk < chunks.count else {
            return RecordedRequest(
                request: newest[within].request, version: newest[within].version, errno: newest[within].errno)
        }
        return chunks[chunk].request(at: within)
    }

    /// The entry's chunk and its index there; the newest entries come after the last chunk.
    private func locate(of index: Int) -> (chunk: Int, within: Int) {
        precondition(index >= 0 && index < count, "entry \(index) of \(count)")
        return ((skipped + index) / Self.entriesPerChunk, (skipped + index) % Self.entriesPerChunk)
    }
}

extension PackedEntries: RandomAccessCollection {
    package var startIndex: Int { 0 }
    package var endIndex: Int { count }

    package subscript(index: Int) -> LogEntry {
        let (chunk, within) = locate(of: index)
        return chunk < chunks.count ? chunks[chunk].entry(at: within) : newest[within]
    }
}

// MARK: - One chunk

/// The flags in an entry's first byte, next to its kind.
private enum HeaderBits {
    static let kinds: UInt8 = 7
    static let epoch: UInt8 = 8
    static let prior: UInt8 = 16
    static let client: UInt8 = 32
    static let errno: UInt8 = 64
    static let position: UInt8 = 128
}

extension PackedEntries.Chunk {
    fileprivate init(_ entries: [LogEntry]) {
        first = entries[0]
        // Names come on top of the other fields, and can have any length up to their limit.
        let most = entries.reduce(0) { $0 + 104 + $1.object.name.bytes.count }
        ends.reserveCapacity(entries.count)
        let packed = [UInt8](unsafeUninitializedCapacity: most) { buffer, count in
            var to = PackedWriter(target: UnsafeMutableRawBufferPointer(buffer))
            for entry in entries {
                write(entry, to: &to)
                ends.append(UInt16(to.count))
            }
            count = to.count
        }
        // Copied into memory of the exact size.
        bytes = packed.withUnsafeBufferPointer { [UInt8]($0) }
    }

    private func write(_ entry: LogEntry, to: inout PackedWriter) {
        let name = entry.object.name.bytes, like = first.object.name.bytes
        var mark = entry.kind.rawValue
        if entry.version.epoch != first.version.epoch { mark |= HeaderBits.epoch }
        if entry.prior != .zero { mark |= HeaderBits.prior }
        if entry.request.client != first.request.client { mark |= HeaderBits.client }
        if entry.errno != 0 { mark |= HeaderBits.errno }
        if entry.object.pool != first.object.pool || entry.object.snap != .head { mark |= HeaderBits.position }
        to.byte(mark)
        to.varint(entry.version.counter &- first.version.counter)
        if mark & HeaderBits.epoch != 0 { to.varint(UInt64(entry.version.epoch.rawValue)) }
        if mark & HeaderBits.prior != 0 {
            to.varint(UInt64(entry.prior.epoch.rawValue))
            to.varint(entry.prior.counter)
        }
        if mark & HeaderBits.client != 0 { to.fixed(entry.request.client) }
        to.signedVarint(Int64(bitPattern: entry.request.number &- first.request.number))
        if mark & HeaderBits.errno != 0 { to.signedVarint(Int64(entry.errno)) }
        if mark & HeaderBits.position != 0 {
            to.fixed(entry.object.pool.rawValue)
            to.fixed(entry.object.snap.rawValue)
        }
        to.fixed(entry.object.hash)
        let shared = name.withUnsafeBytes { name in like.withUnsafeBytes { name.commonPrefixLength(with: $0) } }
        to.varint(UInt64(shared))
        to.varint(UInt64(name.count - shared))
        name.withUnsafeBytes { to.bytes(UnsafeRawBufferPointer(rebasing: $0[shared...])) }
        guard let changed = entry.changed else { return }
        to.varint(UInt64(changed.first))
        to.varint(UInt64(changed.count))
    }

    func version(at index: Int) -> Version {
        bytes.withUnsafeBytes { bytes in
            var from = PackedReader(source: bytes, position: start(of: index))
            return version(from.byte(), &from)
        }
    }

    private func version(_ mark: UInt8, _ from: inout PackedReader) -> Version {
        let counter = first.version.counter &+ from.varint()
        let epoch = mark & HeaderBits.epoch != 0 ? Epoch(UInt32(from.varint())) : first.version.epoch
        return Version(epoch: epoch, counter: counter)
    }

    func request(at index: Int) -> RecordedRequest {
        bytes.withUnsafeBytes { bytes in
            var from = PackedReader(source: bytes, position: start(of: index))
            return readHeader(from.byte(), &from).record
        }
    }

    /// The fields before the object.
    private func readHeader(_ mark: UInt8, _ from: inout PackedReader) -> (record: RecordedRequest, prior: Version) {
        let version = version(mark, &from)
        var prior = Version.zero
        if mark & HeaderBits.prior != 0 {
            prior.epoch = Epoch(UInt32(from.varint()))
            prior.counter = from.varint()
        }
        let client = mark & HeaderBits.client != 0 ? from.fixed(UInt64.self) : first.request.client
        let number = first.request.number &+ UInt64(bitPattern: from.signedVarint())
        let errno = mark & HeaderBits.errno != 0 ? Int32(from.signedVarint()) : 0
        return (
            RecordedRequest(request: RequestID(client: client, number: number), version: version, errno: errno), prior
        )
    }

    func entry(at index: Int) -> LogEntry {
        bytes.withUnsafeBytes { bytes in
            var from = PackedReader(source: bytes, position: start(of: index))
            let mark = from.byte()
            guard let kind = LogEntry.Kind(rawValue: mark & HeaderBits.kinds) else {
                preconditionFailure("packed log entry \(index) of kind \(mark & HeaderBits.kinds)")
            }
            let (record, prior) = readHeader(mark, &from)
            let object = object(mark, &from)
            let changed =
                from.position < ends[index]
                ? BlockSpan(first: UInt16(from.varint()), count: UInt16(from.varint())) : nil
            return LogEntry(
                kind: kind, object: object, version: record.version, prior: prior, request: record.request,
                errno: record.errno, changed: changed)
        }
    }

    private func object(_ mark: UInt8, _ from: inout PackedReader) -> ObjectID {
        var (pool, snap) = (first.object.pool, SnapID.head)
        if mark & HeaderBits.position != 0 {
            pool = PoolID(from.fixed(Int64.self))
            snap = SnapID(from.fixed(UInt64.self))
        }
        let hash = from.fixed(UInt32.self)
        let shared = Int(from.varint()), rest = from.bytes(Int(from.varint()))
        let bytes = [UInt8](unsafeUninitializedCapacity: shared + rest.count) { target, count in
            let target = UnsafeMutableRawBufferPointer(target)
            first.object.name.bytes.withUnsafeBytes {
                target.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[..<shared]))
            }
            UnsafeMutableRawBufferPointer(rebasing: target[shared...]).copyMemory(from: rest)
            count = shared + rest.count
        }
        guard let name = ObjectName(bytes) else { preconditionFailure("packed log entry without a name") }
        return ObjectID(pool: pool, hash: hash, name: name, snap: snap)
    }
}

/// Writes into memory that is large enough.
private struct PackedWriter {
    let target: UnsafeMutableRawBufferPointer
    private(set) var count = 0

    init(target: UnsafeMutableRawBufferPointer) { self.target = target }

    mutating func byte(_ value: UInt8) {
        target[count] = value
        count += 1
    }

    @inline(__always)
    mutating func varint(_ value: UInt64) {
        var value = value
        while value > 127 {
            byte(UInt8(truncatingIfNeeded: value) | 128)
            value >>= 7
        }
        byte(UInt8(value))
    }

    mutating func signedVarint(_ value: Int64) { varint(UInt64(bitPattern: value << 1 ^ value >> 63)) }

    mutating func fixed<Value: FixedWidthInteger & BitwiseCopyable>(_ value: Value) {
        target.storeBytes(of: value, toByteOffset: count, as: Value.self)
        count += MemoryLayout<Value>.size
    }

    mutating func bytes(_ bytes: UnsafeRawBufferPointer) {
        UnsafeMutableRawBufferPointer(rebasing: target[count...]).copyMemory(from: bytes)
        count += bytes.count
    }
}

/// Reads what a `PackedWriter` wrote.
private struct PackedReader {
    let source: UnsafeRawBufferPointer
    private(set) var position: Int

    init(source: UnsafeRawBufferPointer, position: Int) {
        self.source = source
        self.position = position
    }

    mutating func byte() -> UInt8 {
        position += 1
        return source[position - 1]
    }

    mutating func varint() -> UInt64 {
        var value: UInt64 = 0
        var shift: UInt64 = 0
        while true {
            let next = byte()
            value |= UInt64(next & 127) << shift
            if next < 128 { return value }
            shift += 7
        }
    }

    mutating func signedVarint() -> Int64 {
        let value = varint()
        return Int64(bitPattern: value >> 1) ^ -Int64(bitPattern: value & 1)
    }

    mutating func fixed<Value: FixedWidthInteger & BitwiseCopyable>(_: Value.Type) -> Value {
        position += MemoryLayout<Value>.size
        return source.loadUnaligned(fromByteOffset: position - MemoryLayout<Value>.size, as: Value.self)
    }

    mutating func bytes(_ count: Int) -> UnsafeRawBufferPointer {
        position += count
        return UnsafeRawBufferPointer(rebasing: source[position - count..<position])
    }
}

extension UnsafeRawBufferPointer {
    /// Compares eight bytes at a time, because the names of an image's objects differ only at their ends.
    fileprivate func commonPrefixLength(with other: Self) -> Int {
        let limit = Swift.min(count, other.count)
        var length = 0
        while length + 8 <= limit,
            loadUnaligned(fromByteOffset: length, as: UInt64.self)
                == other.loadUnaligned(fromByteOffset: length, as: UInt64.self)
        {
            length += 8
        }
        while length < limit, self[length] == other[length] { length += 1 }
        return length
    }
}
