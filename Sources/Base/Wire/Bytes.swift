import Glibc

/// Storage behind `Bytes`: one allocation that contains its capacity and the bytes themselves. A negative header means
/// that the checksum of a part of the bytes is cached at the end of the allocation.
@usableFromInline
final class ByteStorage: ManagedBuffer<Int, UInt8> {
    @inlinable
    static func allocate(_ capacity: Int) -> ByteStorage {
        // `create` returns an instance of the class it was called on.
        unsafeDowncast(Self.create(minimumCapacity: capacity) { _ in capacity }, to: ByteStorage.self)
    }

    /// The number of bytes that were requested. The buffer's own `capacity` asks the allocator each time.
    @inlinable
    var allocatedSize: Int { header & .max }

    @inlinable
    var base: UnsafeMutablePointer<UInt8> { withUnsafeMutablePointerToElements { $0 } }
}

/// An immutable byte buffer that shares its storage with its slices.
///
/// Sendable because nothing can write to the storage while it is shared. Slicing and passing on never copies.
/// `compacted()` does, for a small slice that would keep a large buffer alive.
public struct Bytes: @unchecked Sendable {
    @usableFromInline var storage: ByteStorage
    @usableFromInline let start: Int
    /// Number of bytes.
    public let count: Int

    @inlinable
    init(storage: ByteStorage, start: Int, count: Int) {
        self.storage = storage
        self.start = start
        self.count = count
    }

    /// No bytes; shares one storage.
    public static let empty = Bytes(storage: .allocate(0), start: 0, count: 0)

    /// A copy of `source`.
    @inlinable
    public init(copying source: UnsafeRawBufferPointer) {
        let storage = ByteStorage.allocate(source.count)
        if let from = source.baseAddress, source.count > 0 {
            UnsafeMutableRawPointer(storage.base).copyMemory(from: from, byteCount: source.count)
        }
        self.init(storage: storage, start: 0, count: source.count)
    }

    /// A copy of `source`.
    @inlinable
    public init(_ source: [UInt8]) {
        self = source.withUnsafeBytes { Bytes(copying: $0) }
    }

    /// The UTF-8 of `text`.
    @inlinable
    public init(_ text: String) {
        var text = text
        self = text.withUTF8 { Bytes(copying: UnsafeRawBufferPointer($0)) }
    }

    /// `count` bytes, filled in by `body` before anyone else can see them. `body` must write all of them.
    @inlinable
    public init(count: Int, fillingWith body: (UnsafeMutableRawBufferPointer) throws -> Void) rethrows {
        let storage = ByteStorage.allocate(count)
        try body(UnsafeMutableRawBufferPointer(start: storage.base, count: count))
        self.init(storage: storage, start: 0, count: count)
    }

    /// `count` times the byte `value`.
    public init(repeating value: UInt8, count: Int) {
        self.init(count: count) { _ = $0.initializeMemory(as: UInt8.self, repeating: value) }
    }

    /// The pieces one after the other. A single piece is not copied.
    package init(joining pieces: [Bytes]) {
        if pieces.count == 1 {
            self = pieces[0]
        } else {
            self = .encoding(capacity: pieces.reduce(0) { $0 + $1.count }) {
                for piece in pieces { $0.writeRaw(piece) }
            }
        }
    }

    @inlinable public var isEmpty: Bool { count == 0 }

    /// Passes the bytes to `body`; the pointer is valid for that call only.
    @inlinable
    public func withUnsafeBytes<R, E: Error>(_ body: (UnsafeRawBufferPointer) throws(E) -> R) throws(E) -> R {
        defer { withExtendedLifetime(storage) {} }
        return try body(UnsafeRawBufferPointer(start: storage.base + start, count: count))
    }

    @inlinable
    public subscript(index: Int) -> UInt8 {
        precondition(index >= 0 && index < count, "index \(index) outside \(count) bytes")
        return storage.base[start + index]
    }

    /// The bytes of `range`, sharing this storage.
    @inlinable
    public subscript(range: Range<Int>) -> Bytes {
        precondition(range.lowerBound >= 0 && range.upperBound <= count, "range \(range) outside \(count) bytes")
        return Bytes(storage: storage, start: start + range.lowerBound, count: range.count)
    }

    /// The same bytes in storage of their own, so that keeping them does not keep a larger buffer.
    public func compacted() -> Bytes {
        storage.allocatedSize <= count + 64 ? self : withUnsafeBytes { Bytes(copying: $0) }
    }

    /// Becomes a copy of `other`. It reuses the storage if that has the same size and no other owner.
    package mutating func replace(with other: Bytes) {
        guard count == other.count, isKnownUniquelyReferenced(&storage), storage.header == count else {
            self = other.withUnsafeBytes { Bytes(copying: $0) }
            return
        }
        (storage.base + start).update(from: other.storage.base + other.start, count: count)
        withExtendedLifetime(other) {}
    }

    /// A copy as an array.
    public var array: [UInt8] { withUnsafeBytes { [UInt8]($0) } }

    /// True when every byte is zero (and for no bytes).
    public var isAllZero: Bool {
        withUnsafeBytes { bytes in
            var offset = 0
            while offset + 8 <= bytes.count {
                if bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self) != 0 { return false }
                offset += 8
            }
            while offset < bytes.count {
                if bytes[offset] != 0 { return false }
                offset += 1
            }
            return true
        }
    }
}

extension Bytes: Hashable {
    public static func == (left: Bytes, right: Bytes) -> Bool {
        guard left.count == right.count else { return false }
        guard left.count > 0 else { return true }
        return memcmp(left.storage.base + left.start, right.storage.base + right.start, left.count) == 0
    }

    public func hash(into hasher: inout Hasher) {
        withUnsafeBytes { hasher.combine(bytes: $0) }
    }
}

extension Bytes: Comparable {
    /// Lexicographic by unsigned byte, the order of keys in the ordered stores.
    public static func < (left: Bytes, right: Bytes) -> Bool {
        let shared = min(left.count, right.count)
        let order = memcmp(left.storage.base + left.start, right.storage.base + right.start, shared)
        return order == 0 ? left.count < right.count : order < 0
    }
}

extension Bytes: CustomStringConvertible {
    public var description: String { "\(count) bytes" }
}

extension String {
    /// Decodes the bytes as UTF-8. Invalid bytes become replacement characters, so the result is fit only for messages,
    /// unless the bytes were checked before.
    public init(_ bytes: Bytes) {
        self = bytes.withUnsafeBytes { String(decoding: $0, as: UTF8.self) }
    }
}
