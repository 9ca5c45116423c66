import ObjectStore

/// A generator of pseudorandom numbers that produces the same sequence for the same seed, everywhere (SplitMix64).
public struct SeededGenerator: RandomNumberGenerator, Sendable {
    private var state: UInt64

    public init(seed: UInt64) { state = seed }

    public mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        var z = state
        z = (z ^ (z >> 30)) &* 0xbf58_476d_1ce4_e5b9
        z = (z ^ (z >> 27)) &* 0x94d0_49bb_1331_11eb
        return z ^ (z >> 31)
    }
}

/// A disk in memory that loses what was not flushed. Operations complete one by one in any order, which `step` decides.
/// A crash keeps any subset of the 512-byte sectors that were written but not flushed, or were being written.
public final class SimulatedDevice: BlockDevice {
    private enum Operation {
        case write(offset: UInt64, bytes: [UInt8], durable: Bool)
        case read(UnsafeMutableRawBufferPointer, offset: UInt64)
        /// Covers the writes that had completed when it began.
        case flush(covering: Int)
        case grow(UInt64)
        case punch(offset: UInt64, count: Int)
        case fill(offset: UInt64, count: Int)
        case compute(@Sendable () -> Void)
    }

    /// Bytes of a sector, which is written completely or not at all.
    public static let sector = 512

    /// Bytes of the file.
    public private(set) var size: UInt64 = 0
    private let capacity: UInt64
    /// The content that reads see.
    private var current: [UInt8] = []
    /// The content that certainly survives a crash.
    private var stable: [UInt8] = []
    /// Writes that completed since the last flush, in order of completion. Durable ones certainly survive. They are
    /// included so that an older write to the same range cannot overwrite them.
    private var unflushed: [(offset: UInt64, bytes: [UInt8], isDurable: Bool)] = []
    /// How many writes have been removed from the front of `unflushed`.
    private var settled = 0
    private var queued: [(tag: IOTag, operation: Operation)] = []
    private var pending: [(tag: IOTag, operation: Operation)] = []
    /// Submitted, but not before this time ready for `step`.
    private var delayed: [(time: UInt64, tag: IOTag, operation: Operation)] = []
    private var finished: [IOCompletion] = []
    private var meter = DeviceMeter()
    /// The time in microseconds, for `takeActivity`.
    var clock: () -> UInt64 = { 0 }

    /// Microseconds that each operation takes longer, however many there are. They then need `releaseDelayed`.
    var latency: UInt64 = 0

    /// Blocking calls that may still succeed before the machine crashes during one; nil for no crash.
    public var callsUntilCrash: Int?
    /// Ignores flushes of everything from this offset on, to show what a store would lose without them. Nil for an
    /// honest disk.
    public var ignoresFlushesFrom: UInt64?
    /// Writes and flushes that may still succeed before one fails with EIO, with its data half written; nil for none.
    public var writesUntilFailure: Int?
    /// There is no space, although `growable` reports some, as when others fill the file system.
    public var isFull = false
    /// There is no space, and `growable` reports that.
    public var isOutOfSpace = false
    /// Reads of these bytes fail with EIO, as with a bad sector.
    public var unreadable: Range<UInt64> = 0..<0
    /// Blocking calls so far, of all kinds.
    public private(set) var waitingCalls = 0
    /// Blocking reads so far.
    public private(set) var waitingReads = 0
    /// Numbers of blocking reads that fail with EIO whatever they read: the connection to the disk is interrupted for a
    /// moment.
    public var failingReads: Range<Int> = 0..<0
    /// Writes to these bytes fail with EIO.
    public var unwritable: Range<UInt64> = 0..<0
    /// Writes that begin in this range do not complete until they are released, for tests that need a certain order of
    /// completions.
    public var heldBack: Range<UInt64> = 0..<0
    /// Completed operations so far, of all kinds.
    public private(set) var finishedOperations = 0

    /// A disk with space for `capacity` bytes.
    public init(capacity: UInt64) {
        self.capacity = capacity
        // Untouched memory costs nothing, while growing by copying would take a good part of a simulation's time.
        current.reserveCapacity(Int(capacity))
        stable.reserveCapacity(Int(capacity))
    }

    /// A copy of this disk as after a power cut that loses only the operations in flight.
    func copy() -> SimulatedDevice {
        let other = SimulatedDevice(capacity: capacity)
        other.current.append(contentsOf: current)
        other.stable.append(contentsOf: current)
        (other.size, other.punched, other.ignoresFlushesFrom) = (size, punched, ignoresFlushesFrom)
        return other
    }

    /// Bytes left of the capacity; none while others have taken them.
    public var growable: UInt64 { isOutOfSpace ? 0 : capacity - min(capacity, size - punchedBytes) }
    private var punchedBytes: UInt64 { punched.reduce(0) { $0 + UInt64($1.count) } }
    /// Ranges without allocated space; a write there is a bug in the owner of the device.
    private var punched: [Range<UInt64>] = []

    private func isAllocated(_ offset: UInt64, _ count: Int) -> Bool {
        !punched.contains { $0.overlaps(offset..<offset + UInt64(count)) }
    }

    /// Punches a hole immediately; afterwards, the range may contain anything.
    public func punchNow(at offset: UInt64, count: Int) throws(DeviceError) {
        try countCall()
        try makeHole(at: offset, count: count)
    }

    private func makeHole(at offset: UInt64, count: Int) throws(DeviceError) {
        guard !punched.contains(offset..<offset + UInt64(count)) else { return }
        guard isFree(offset, count) else {
            precondition(mayHaveLostWrites, "a hole at \(offset)+\(count) of \(size) bytes, where none can be")
            throw DeviceError(code: 5, "a hole at \(offset) where none can be")
        }
        punched.append(offset..<offset + UInt64(count))
        let junk = [UInt8](repeating: 0x5a, count: count)
        put(junk, at: offset, into: &current)
        put(junk, at: offset, into: &stable)
    }

    /// Allocates space immediately.
    public func fillNow(at offset: UInt64, count: Int) throws(DeviceError) {
        try countCall()
        try fillHole(at: offset, count: count)
    }

    private func fillHole(at offset: UInt64, count: Int) throws(DeviceError) {
        guard let index = punched.firstIndex(of: offset..<offset + UInt64(count)) else { return }
        guard growable >= UInt64(count) && !isFull else { throw DeviceError(code: 28, "the simulated disk is full") }
        punched.remove(at: index)
    }
    /// Operations that `step` can complete.
    public var pendingOperations: Int {
        heldBack.isEmpty ? pending.count : pending.count { !isHeldBack($0.operation) }
    }

    /// Queues a write; traps on one that overlaps another in flight, because their order would be random.
    public func write(_ parts: [UnsafeRawBufferPointer], at offset: UInt64, durable: Bool, tag: IOTag) {
        let bytes = parts.flatMap { [UInt8]($0) }
        precondition(
            offset % 4096 == 0 && bytes.count % 4096 == 0, "write at \(offset)+\(bytes.count) is not whole blocks")
        guard isFree(offset, bytes.count) else {
            precondition(
                mayHaveLostWrites,
                "write at \(offset)+\(bytes.count) of \(size) bytes: outside, into a hole, or beside one in flight")
            finished.append(IOCompletion(tag: tag, result: -5))
            return
        }
        queued.append((tag, .write(offset: offset, bytes: bytes, durable: durable)))
    }

    /// Queues a read.
    public func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64, tag: IOTag) {
        precondition(offset + UInt64(buffer.count) <= size, "read at \(offset)+\(buffer.count) of \(size) bytes")
        queued.append((tag, .read(buffer, offset: offset)))
    }

    /// Queues a flush of the writes completed so far.
    public func flush(tag: IOTag) { queued.append((tag, .flush(covering: settled + unflushed.count))) }

    /// Queues a growth.
    public func grow(to size: UInt64, tag: IOTag) { queued.append((tag, .grow(size))) }

    /// Queues the punching of a hole.
    public func punch(at offset: UInt64, count: Int, tag: IOTag) {
        queued.append((tag, .punch(offset: offset, count: count)))
    }

    /// Queues the allocation of a hole.
    public func fill(at offset: UInt64, count: Int, tag: IOTag) {
        queued.append((tag, .fill(offset: offset, count: count)))
    }

    /// Queues work, which `step` runs.
    public func compute(_ work: @escaping @Sendable () -> Void, tag: IOTag) { queued.append((tag, .compute(work))) }

    /// Passes queued operations to `step`.
    public func submit() {
        for (tag, _) in queued { meter.recordStart(tag, now: clock()) }
        if latency == 0 {
            pending.append(contentsOf: queued)
        } else {
            delayed += queued.map { (clock() + latency, $0.tag, $0.operation) }
        }
        queued.removeAll(keepingCapacity: true)
    }

    /// Passes the operations whose latency is over to `step`. Returns the time until the next one, if there is one.
    func releaseDelayed() -> UInt64? {
        while let first = delayed.first, first.time <= clock() {
            pending.append((first.tag, first.operation))
            delayed.removeFirst()
        }
        return delayed.first.map { $0.time - clock() }
    }

    /// Returns the operations that `step` has completed.
    public func poll(_ completions: inout [IOCompletion]) {
        completions.append(contentsOf: finished)
        finished.removeAll(keepingCapacity: true)
    }

    public func takeActivity() -> DeviceActivity { meter.takeActivity(now: clock()) }

    /// Completes one operation that `generator` picks. False when there is none.
    @discardableResult
    public func step(using generator: inout some RandomNumberGenerator) -> Bool {
        var index = 0
        if heldBack.isEmpty {
            guard !pending.isEmpty else { return false }
            index = Int.random(in: 0..<pending.count, using: &generator)
        } else {
            let free = pending.indices.filter { !isHeldBack(pending[$0].operation) }
            guard let picked = free.randomElement(using: &generator) else { return false }
            index = picked
        }
        let (tag, operation) = pending.remove(at: index)
        meter.recordCompletion(tag, now: clock())
        var result: Int64 = 0
        if fails(operation) {
            if case .write(let offset, let bytes, _) = operation {
                let half = Array(bytes.prefix(bytes.count / 2 / Self.sector * Self.sector))
                put(half, at: offset, into: &current)
                unflushed.append((offset, half, false))
            }
            finished.append(IOCompletion(tag: tag, result: -5))
            return true
        }
        switch operation {
        case .write(let offset, let bytes, let durable):
            put(bytes, at: offset, into: &current)
            unflushed.append((offset, bytes, durable && !ignoresFlush(about: offset)))
            result = Int64(bytes.count)
        case .read(let buffer, let offset):
            if isReadable(offset, buffer.count) {
                get(buffer, at: offset)
                result = Int64(buffer.count)
            } else {
                result = -5
            }
        case .compute(let work):
            work()
        case .flush(let covering):
            settle(covering)
        case .grow(let size):
            if size - punchedBytes <= capacity && !isFull && !isOutOfSpace { extend(to: size) } else { result = -28 }
        case .punch(let offset, let count):
            do { try makeHole(at: offset, count: count) } catch { result = -Int64(error.code) }
        case .fill(let offset, let count):
            do { try fillHole(at: offset, count: count) } catch { result = -Int64(error.code) }
        }
        finishedOperations += 1
        finished.append(IOCompletion(tag: tag, result: result))
        return true
    }

    private func isHeldBack(_ operation: Operation) -> Bool {
        if case .write(let offset, _, _) = operation { heldBack.contains(offset) } else { false }
    }

    private func fails(_ operation: Operation) -> Bool {
        switch operation {
        case .read, .grow, .punch, .fill, .compute: return false
        case .write(let offset, let bytes, _) where unwritable.overlaps(offset..<offset + UInt64(bytes.count)):
            return true
        case .write, .flush:
            guard let left = writesUntilFailure else { return false }
            writesUntilFailure = left > 0 ? left - 1 : nil
            return left == 0
        }
    }

    /// The machine loses power: `generator` decides which unflushed sectors survive. All operations in flight end.
    public func crash(using generator: inout some RandomNumberGenerator) {
        delayed = []
        var writes = unflushed
        for case (_, .write(let offset, let bytes, _)) in pending { writes.append((offset, bytes, false)) }
        // Some crashes keep everything, some nothing, most a part.
        let kept = [0, 1, 2, 3, 4, 4, 2, 2].randomElement(using: &generator) ?? 2
        for write in writes {
            if write.isDurable {
                put(write.bytes, at: write.offset, into: &stable)
                continue
            }
            for start in stride(from: 0, to: write.bytes.count, by: Self.sector) {
                guard Int.random(in: 0..<4, using: &generator) < kept else { continue }
                let end = min(write.bytes.count, start + Self.sector)
                put(Array(write.bytes[start..<end]), at: write.offset + UInt64(start), into: &stable)
            }
        }
        // Only these ranges can differ, and copying everything would take most of a test's time.
        for write in writes {
            let range = Int(write.offset)..<Int(write.offset) + write.bytes.count
            current.replaceSubrange(range, with: stable[range])
        }
        unflushed = []
        settled = 0
        queued = []
        pending = []
        meter = DeviceMeter()
        finished = []
        callsUntilCrash = nil
        writesUntilFailure = nil
    }

    /// The process is killed: `generator` decides whether its submitted writes are executed completely, partly or not
    /// at all. The next process that opens the device reads them, but a later crash can still lose them.
    public func kill(using generator: inout some RandomNumberGenerator) {
        for case (_, .write(let offset, let bytes, _)) in pending.shuffled(using: &generator) {
            let kept = Int.random(in: 0...4, using: &generator)
            for start in stride(from: 0, to: bytes.count, by: Self.sector) {
                guard Int.random(in: 0..<4, using: &generator) < kept else { continue }
                let part = Array(bytes[start..<min(bytes.count, start + Self.sector)])
                put(part, at: offset + UInt64(start), into: &current)
                unflushed.append((offset + UInt64(start), part, false))
            }
        }
        queued = []
        pending = []
        meter = DeviceMeter()
        finished = []
        callsUntilCrash = nil
        writesUntilFailure = nil
    }

    /// The result of a read of these bytes.
    public func bytes(at offset: UInt64, count: Int) -> [UInt8] { Array(current[Int(offset)..<Int(offset) + count]) }

    /// Flips one bit, as a failing disk does.
    public func flipBit(at offset: UInt64, bit: Int) {
        current[Int(offset)] ^= 1 << UInt8(bit)
        stable[Int(offset)] ^= 1 << UInt8(bit)
    }

    /// Flips a bit of some data after `start`, as a failing disk does. False when no data was found.
    func rot(behind start: UInt64, using random: inout some RandomNumberGenerator) -> Bool {
        guard start < size else { return false }
        let from = Int.random(in: Int(start)..<Int(size), using: &random)
        let end = min(from + Self.rotSearch, Int(size))
        guard let position = (from..<end).first(where: { stable[$0] != 0 && current[$0] == stable[$0] }) else {
            return false
        }
        flipBit(at: UInt64(position), bit: Int.random(in: 0..<8, using: &random))
        return true
    }

    /// Bytes that are searched for data to damage.
    private static let rotSearch = 1 << 20

    // MARK: - Blocking calls

    private func countCall() throws(DeviceError) {
        waitingCalls += 1
        guard let left = callsUntilCrash else { return }
        guard left > 0 else { throw DeviceError(code: 125, "simulated crash") }
        callsUntilCrash = left - 1
    }

    /// Reads immediately.
    public func readNow(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(DeviceError) {
        try countCall()
        defer { waitingReads += 1 }
        guard !failingReads.contains(waitingReads) else { throw DeviceError(code: 5, "no way to the disk") }
        guard offset + UInt64(buffer.count) <= size else { throw DeviceError(code: 5, "read beyond the end") }
        guard isReadable(offset, buffer.count) else { throw DeviceError(code: 5, "a bad sector at \(offset)") }
        get(buffer, at: offset)
    }

    /// Writes immediately, without flushing.
    public func writeNow(_ buffer: UnsafeRawBufferPointer, at offset: UInt64) throws(DeviceError) {
        try countCall()
        guard isAllocated(offset, buffer.count) else {
            precondition(mayHaveLostWrites, "write at \(offset)+\(buffer.count), where there is a hole")
            throw DeviceError(code: 5, "a write at \(offset), where there is a hole")
        }
        extend(to: max(size, offset + UInt64(buffer.count)))
        put([UInt8](buffer), at: offset, into: &current)
        unflushed.append((offset, [UInt8](buffer), false))
    }

    /// Flushes immediately.
    public func flushNow() throws(DeviceError) {
        try countCall()
        settle(settled + unflushed.count)
    }

    /// Grows immediately.
    public func growNow(to size: UInt64) throws(DeviceError) {
        try countCall()
        guard size > self.size else { return }
        guard size - punchedBytes <= capacity && !isFull && !isOutOfSpace else {
            throw DeviceError(code: 28, "the simulated disk is full")
        }
        extend(to: size)
    }

    // MARK: - Memory

    private func settle(_ covering: Int) {
        let count = max(0, min(covering - settled, unflushed.count))
        for index in 0..<count where !ignoresFlush(about: unflushed[index].offset) {
            put(unflushed[index].bytes, at: unflushed[index].offset, into: &stable)
            unflushed[index].isDurable = true
        }
        guard ignoresFlushesFrom == nil else { return }
        unflushed.removeFirst(count)
        settled += count
    }

    /// True when the disk ignores flushes: then a store may have lost its records of holes and of space, and gets an
    /// error. With an honest disk, that would be a bug.
    private var mayHaveLostWrites: Bool { ignoresFlushesFrom != nil }

    /// True when the range can be written, and no other write to it is in progress.
    private func isFree(_ offset: UInt64, _ count: Int) -> Bool {
        guard offset + UInt64(count) <= size, isAllocated(offset, count) else { return false }
        for case (_, .write(let other, let content, _)) in pending + queued
        where other < offset + UInt64(count) && offset < other + UInt64(content.count) {
            return false
        }
        return true
    }

    private func ignoresFlush(about offset: UInt64) -> Bool { ignoresFlushesFrom.map { offset >= $0 } ?? false }

    private func extend(to size: UInt64) {
        guard size > self.size else { return }
        // Fresh space has arbitrary content, so that no code can rely on zeros.
        let junk = [UInt8](repeating: 0xa5, count: Int(size - self.size))
        current.append(contentsOf: junk)
        stable.append(contentsOf: junk)
        self.size = size
    }

    private func put(_ bytes: [UInt8], at offset: UInt64, into image: inout [UInt8]) {
        image.replaceSubrange(Int(offset)..<Int(offset) + bytes.count, with: bytes)
    }

    private func isReadable(_ offset: UInt64, _ count: Int) -> Bool {
        !unreadable.overlaps(offset..<offset + UInt64(count))
    }

    private func get(_ buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) {
        current.withUnsafeBytes {
            buffer.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[Int(offset)..<Int(offset) + buffer.count]))
        }
    }
}
