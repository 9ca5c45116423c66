/// Memory of whole blocks at an address that direct I/O accepts. Freed with its last reference.
public final class BlockBuffer {
    /// The first byte.
    public let base: UnsafeMutableRawPointer
    /// The size in bytes.
    public let count: Int

    /// The pool that the memory came from and returns to.
    private let pool: BufferPool?

    /// Uninitialised memory of `count` bytes, a multiple of the block size.
    public convenience init(count: Int) { self.init(count: count, from: nil) }

    /// Like `init(count:)`, with memory from a pool. The buffer is confined to the pool's thread.
    init(count: Int, from pool: BufferPool?) {
        precondition(count > 0 && count % StoreLimits.blockSize == 0, "a buffer of \(count) bytes")
        self.count = count
        if let pool, let size = BufferPool.allocationSize(count) {
            self.pool = pool
            base = pool.take(size)
        } else {
            self.pool = nil
            base = .allocate(byteCount: count, alignment: StoreLimits.blockSize)
        }
    }

    deinit {
        if let pool, let size = BufferPool.allocationSize(count) {
            pool.recycle(base, size: size)
        } else {
            base.deallocate()
        }
    }

    /// The bytes of block `index`.
    @inlinable
    package func block(_ index: Int) -> UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(start: base + index * StoreLimits.blockSize, count: StoreLimits.blockSize)
    }

    @inlinable
    public var bytes: UnsafeMutableRawBufferPointer { UnsafeMutableRawBufferPointer(start: base, count: count) }
}

/// Identifies an operation in flight, and is returned with its result.
public typealias IOTag = UInt64

/// A finished operation: bytes moved, or a negative errno.
public struct IOCompletion: Sendable {
    /// The tag of the operation.
    public var tag: IOTag
    /// Bytes moved, or a negative errno.
    public var result: Int64

    public init(tag: IOTag, result: Int64) {
        self.tag = tag
        self.result = result
    }
}

/// The failure of a device call.
public struct DeviceError: Error, CustomStringConvertible {
    /// The errno.
    public let code: Int32
    /// One line that names the call and the file.
    public let description: String

    /// True for EIO, ENODATA and EILSEQ: the medium cannot return these bytes, though it may return others.
    var isMediumError: Bool { [5, 61, 84].contains(code) }

    public init(code: Int32, _ description: String) {
        self.code = code
        self.description = description
    }
}

/// A write and its offset. The parts are written in sequence.
public struct PositionedWrite {
    /// Where the first part begins.
    public var offset: UInt64
    /// Whole blocks. The caller keeps ownership of their memory.
    public var parts: [UnsafeRawBufferPointer]

    public init(offset: UInt64, parts: [UnsafeRawBufferPointer]) {
        self.offset = offset
        self.parts = parts
    }
}

/// The block file of a store. Offsets and lengths are whole blocks. Buffers must stay valid until their completion.
///
/// Calls only queue operations; `submit` passes them to the device, once per turn of the owner's loop. They run and
/// finish in any order. Data written without `durable` is stable only after a `flush` that began after the write had
/// completed.
public protocol BlockDevice: AnyObject {
    /// Bytes that are physically allocated: a write within them cannot fail for lack of space.
    var size: UInt64 { get }
    /// Bytes by which the device could still grow.
    var growable: UInt64 { get }
    /// Bytes that are left for the metadata store if that is on another file system; otherwise nil.
    var metadataSpace: UInt64? { get }
    /// Registers this device as a user of its file system's free space. Returns the number of such devices, including
    /// this one.
    func shareFileSystem() -> Int

    /// Writes the parts in sequence. With `durable`, the completion says that they are on stable storage.
    func write(_ parts: [UnsafeRawBufferPointer], at offset: UInt64, durable: Bool, tag: IOTag)
    /// Writes one buffer. With `durable`, it is on stable storage at completion.
    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64, durable: Bool, tag: IOTag)
    func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64, tag: IOTag)
    func flush(tag: IOTag)
    /// Physically allocates space up to `size`. On completion, `self.size` has that value. The new content is
    /// arbitrary.
    func grow(to size: UInt64, tag: IOTag)
    /// Returns the space of a range within `size` to the file system. Until it is filled, nothing may write there, and
    /// reads return arbitrary bytes.
    func punch(at offset: UInt64, count: Int, tag: IOTag)
    /// Allocates the space of a punched range again, which is durable after a flush. A range that was not punched does
    /// not change.
    func fill(at offset: UInt64, count: Int, tag: IOTag)

    /// Lets further growth go to a new file, because the last one cannot be longer. False if that is not possible.
    func beginNextFile() -> Bool

    /// Runs a computation off the event loop. It completes like any other operation, and never fails.
    func compute(_ work: @escaping @Sendable () -> Void, tag: IOTag)
    /// Submits the queued operations.
    func submit() throws(DeviceError)
    /// Appends the completions of finished operations.
    func poll(_ completions: inout [IOCompletion])
    /// What the queued operations have cost since the last call.
    func takeActivity() -> DeviceActivity

    /// These calls wait until the operation ends. They are for open and format, and for writes that must be merged with
    /// what is on the disk.
    func readNow(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(DeviceError)
    func writeNow(_ buffer: UnsafeRawBufferPointer, at offset: UInt64) throws(DeviceError)
    /// Writes all of these, in any order.
    func writeNow(_ writes: [PositionedWrite]) throws(DeviceError)
    func flushNow() throws(DeviceError)
    /// The blocking version of `grow`. If a `grow` is in progress, it only waits for that.
    func growNow(to size: UInt64) throws(DeviceError)
    func punchNow(at offset: UInt64, count: Int) throws(DeviceError)
    func fillNow(at offset: UInt64, count: Int) throws(DeviceError)
}

extension BlockDevice {
    /// The metadata store shares the device's file system.
    public var metadataSpace: UInt64? { nil }
    public func shareFileSystem() -> Int { 1 }
    public func beginNextFile() -> Bool { false }

    /// For devices that measure nothing.
    public func takeActivity() -> DeviceActivity { DeviceActivity() }

    public func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64, durable: Bool, tag: IOTag) {
        write([bytes], at: offset, durable: durable, tag: tag)
    }

    /// Writes in sequence, for devices that gain nothing from parallel writes.
    public func writeNow(_ writes: [PositionedWrite]) throws(DeviceError) {
        for write in writes {
            var offset = write.offset
            for part in write.parts {
                try writeNow(part, at: offset)
                offset += UInt64(part.count)
            }
        }
    }
}

extension BlockDevice {
    /// Reads into the buffer. Returns the error, or nil on success.
    func failure(ofReading offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) -> DeviceError? {
        do throws(DeviceError) {
            try readNow(into: buffer, at: offset)
            return nil
        } catch {
            return error
        }
    }

    /// Reads one block. Returns false if the block is bad; the buffer then has arbitrary content. Throws if the device
    /// cannot read anything.
    func readUnlessBad(_ block: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(DeviceError) -> Bool {
        guard let error = failure(ofReading: offset, into: block) else { return true }
        // If the superblocks are unreadable too, the whole device has failed, not this sector. It may recover with all
        // its data.
        guard error.isMediumError,
            StoreLimits.superblockOffsets.contains(where: { failure(ofReading: $0, into: block) == nil })
        else { throw error }
        // The device may have begun to work between the two reads.
        return failure(ofReading: offset, into: block) == nil
    }

    /// Reads whole blocks. Bad blocks become zeros, which fail their checksums. Throws if the device cannot read
    /// anything.
    func readZeroingBadBlocks(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(DeviceError) {
        guard buffer.count > StoreLimits.blockSize else {
            if try !readUnlessBad(buffer, at: offset) { _ = buffer.initializeMemory(as: UInt8.self, repeating: 0) }
            return
        }
        guard let error = failure(ofReading: offset, into: buffer) else { return }
        guard error.isMediumError else { throw error }
        // Bisect, so that one bad block does not cost a call for each good one.
        let half = buffer.count / StoreLimits.blockSize / 2 * StoreLimits.blockSize
        try readZeroingBadBlocks(into: UnsafeMutableRawBufferPointer(rebasing: buffer[..<half]), at: offset)
        try readZeroingBadBlocks(
            into: UnsafeMutableRawBufferPointer(rebasing: buffer[half...]), at: offset + UInt64(half))
    }
}
