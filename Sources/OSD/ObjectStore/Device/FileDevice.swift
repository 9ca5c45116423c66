import CUring
import Glibc
import KeyValueStore

/// The block file, with direct I/O through io_uring, or through a few threads if the system forbids or lacks that.
///
/// Belongs to the thread that first calls `submit`. Completions make `eventDescriptor` readable. The code that watches
/// it must read it until it is empty, and call the store's `poll()`. Both engines have the same contract: a durable
/// write is on stable storage when it completes, a flush covers what was complete when it began, and a transfer that
/// moved less than requested fails with EIO.
public final class FileDevice: BlockDevice {
    private enum Engine {
        case ring(OpaquePointer)
        case threads(IOThreads)
    }

    /// The eventfd to watch. It belongs to the device.
    public let eventDescriptor: Int32

    /// The size in bytes. All of it is allocated, except for holes.
    public private(set) var size: UInt64
    private let files: DataFiles
    /// The first file.
    private let descriptor: Int32
    private let path: String
    /// Where the second file begins, if there is one. Operations before it need no lookup.
    private var firstFileEnd: UInt64
    private var splits = SplitOperations()
    /// The file that holds the journal's ring, if it is separate from the block file.
    let journal: JournalFile?
    private let engine: Engine
    /// Why threads are used instead of io_uring, in one line; nil when io_uring is used.
    public let fallbackReason: String?
    /// One-line warnings about the file, for the administrator.
    private(set) var warnings: [String] = []
    /// Bytes that are kept free, because some allocated data needs new space when it is overwritten.
    private var reservedBytes: UInt64 = 0
    private lazy var claims = SpaceClaims(directory: DataFiles.directory(of: path))
    private let unsafeNoFlush: Bool
    /// Vectors of the writes queued since the last submission. The kernel has copied them when the submission returns.
    private var vectors: [UnsafeMutablePointer<iovec>] = []
    /// Completions that did not involve the kernel: skipped flushes.
    private var ready: [IOCompletion] = []
    private var growing: Growth?
    private var meter = DeviceMeter()
    /// Nil until the first computation.
    private var workers: WorkerThreads<(work: @Sendable () -> Void, tag: IOTag), IOTag>?

    /// A growth in progress.
    private struct Growth {
        var tag: IOTag
        var size: UInt64
        /// The file system's free space when the growth began.
        var freeBytesAtStart: UInt64
    }
    /// The errno of the last growth that failed.
    private var growthError = ENOSPC
    private var queueError: Int32 = 0
    private let reaped = UnsafeMutablePointer<nacre_completion>.allocate(capacity: FileDevice.reapLimit)

    private static let entries: UInt32 = 256
    private static let reapLimit = 256
    private static let workerLimit = 2
    /// Writes that `writeNow` has in flight at a time.
    private static let writesNowInFlight = 64

    /// Opens `path`, which must exist; with `create` it must not. `withoutRing` does not try io_uring.
    public convenience init(
        path: String, create: Bool = false, unsafeNoFlush: Bool = false, withoutRing: Bool = false
    ) throws(DeviceError) {
        try self.init(path: path, journal: nil, create: create, unsafeNoFlush: unsafeNoFlush, withoutRing: withoutRing)
    }

    /// Opens `path`, with the journal in a separate file.
    convenience init(path: String, journal: JournalFile?, create: Bool = false, unsafeNoFlush: Bool, withoutRing: Bool)
        throws(DeviceError)
    {
        try self.init(
            files: DataFiles(path: path, create: create), journal: journal, unsafeNoFlush: unsafeNoFlush,
            withoutRing: withoutRing)
    }

    private init(files: DataFiles, journal: JournalFile?, unsafeNoFlush: Bool, withoutRing: Bool) throws(DeviceError) {
        let (opened, path) = (files.all[0].descriptor, files.all[0].path)
        size = try files.measureSize()
        let events = nacre_eventfd()
        guard events >= 0 else { throw .fromErrno("cannot use \(path)") }
        var error: Int32 = 0
        if withoutRing {
            engine = .threads(FileOperation.makeThreadPool(eventDescriptor: events))
            fallbackReason = "it is switched off"
        } else if let reason = FileSpace(descriptor: opened, path: path).ringUnsafeReason
            ?? journal.flatMap({ FileSpace(descriptor: $0.descriptor, path: $0.path).ringUnsafeReason })
        {
            engine = .threads(FileOperation.makeThreadPool(eventDescriptor: events))
            fallbackReason = reason
        } else if let ring = nacre_ring_create(Self.entries, events, &error) {
            engine = .ring(ring)
            fallbackReason = nil
        } else {
            engine = .threads(FileOperation.makeThreadPool(eventDescriptor: events))
            fallbackReason =
                "\(String(cString: strerror(error))); allow it with sysctl kernel.io_uring_disabled=0, or in the "
                + "container's seccomp profile"
        }
        descriptor = opened
        (self.files, self.path, self.journal) = (files, path, journal)
        firstFileEnd = files.all.dropFirst().first?.start ?? .max
        eventDescriptor = events
        self.unsafeNoFlush = unsafeNoFlush
    }

    deinit {
        workers?.end()
        switch engine {
        case .ring(let ring): nacre_ring_destroy(ring)
        case .threads(let threads): threads.end()
        }
        close(eventDescriptor)
        for vector in vectors { vector.deallocate() }
        reaped.deallocate()
    }

    /// Waits until a previous process's writes to the file have completed, and makes the next process wait for this
    /// one's. With a slow or hanging disk, writes may outlive their process. The kernel holds the file lock while any
    /// of them is in flight. Calls `beforeWaiting` if it has to wait.
    func awaitPreviousProcess(_ beforeWaiting: () -> Void) throws(DeviceError) {
        for file in descriptors where flock(file, LOCK_EX | LOCK_NB) != 0 {
            beforeWaiting()
            while flock(file, LOCK_EX) != 0 {
                guard errno == EINTR else { throw .fromErrno("cannot lock \(path)") }
            }
        }
    }

    private var descriptors: [Int32] { files.all.map(\.descriptor) + (journal.map { [$0.descriptor] } ?? []) }

    /// Maps an offset before `firstFileEnd` to a file and an offset in that file. No operation crosses the journal's ends.
    @inline(__always)
    private func fileAndOffset(_ offset: UInt64) -> (file: Int32, offset: UInt64) {
        guard let journal, journal.range.contains(offset) else { return (descriptor, offset) }
        return (journal.descriptor, offset - journal.range.lowerBound)
    }

    /// The parts of the files that hold a range, including the journal's file.
    private func parts(at offset: UInt64, count: Int) -> [DataFiles.Part] {
        guard let journal, journal.range.contains(offset) else { return files.parts(at: offset, count: count) }
        let file = DataFiles.File(descriptor: journal.descriptor, path: journal.path, start: journal.range.lowerBound)
        return [DataFiles.Part(file: file, offset: offset - file.start, range: 0..<count)]
    }

    private func path(of file: Int32) -> String {
        files.all.first { $0.descriptor == file }?.path ?? journal?.path ?? path
    }

    /// Creates the file, and waits for that.
    public func beginNextFile() -> Bool {
        guard growing == nil, (try? files.append(at: size)) != nil else { return false }
        firstFileEnd = files.all[1].start
        return true
    }

    private var space: FileSpace { FileSpace(descriptor: descriptor, path: path) }

    /// Ensures that writes to allocated space cannot fail for lack of space, or throws. Call this while the file is
    /// empty.
    func prepareFile() throws(DeviceError) {
        try space.prepareEmptyFile()
        guard let end = journal?.range.upperBound else { return }
        guard ftruncate(descriptor, off_t(end)) == 0 else { throw .fromErrno("cannot extend \(path)") }
        size = end
    }

    /// Checks whether a snapshot or reflink copy shares the file's space, because writes to allocated space can then
    /// fail. If so, up to `journal` bytes are kept free: that much may still have to be written after client writes are
    /// stopped. Reserving all shared bytes would mark OSDs as full even though they have enough space.
    func checkForSharedSpace(journal: UInt64) {
        let found = space.inspectCopyOnWrite()
        (warnings, reservedBytes) = (found.warnings, min(found.shared, journal))
    }

    /// The file system's free bytes. During a growth, returns the value from before it. Makes a system call, so do not
    /// use it for every operation.
    public var growable: UInt64 { growing?.freeBytesAtStart ?? left }

    private var left: UInt64 {
        let left = Self.freeBytes(onFileSystemOf: descriptor)
        return left - min(left, reservedBytes)
    }

    /// Free bytes on the file system of the journal and the metadata store; nil if that also holds the block file.
    public var metadataSpace: UInt64? {
        guard let journal else { return nil }
        var (own, other) = (stat(), stat())
        let isSame =
            fstat(descriptor, &own) == 0 && fstat(journal.descriptor, &other) == 0 && own.st_dev == other.st_dev
        return isSame ? nil : Self.freeBytes(onFileSystemOf: journal.descriptor)
    }

    public func shareFileSystem() -> Int { claims.join() }

    private static func freeBytes(onFileSystemOf file: Int32) -> UInt64 {
        var info = statvfs()
        return fstatvfs(file, &info) == 0 ? UInt64(info.f_bavail) * UInt64(info.f_frsize) : 0
    }

    private func checkQueueResult(_ result: Int32) {
        if result < 0 && queueError == 0 { queueError = -result }
    }

    private func queue(_ operation: FileOperation, on file: Int32, tag: IOTag) {
        guard case .ring(let ring) = engine else {
            if case .threads(let threads) = engine { threads.queue((operation, file, tag)) }
            return
        }
        switch operation {
        case .write(let parts, let offset, let durable):
            let vector = UnsafeMutablePointer<iovec>.allocate(capacity: parts.count)
            for (n, part) in parts.enumerated() {
                vector[n] = iovec(iov_base: UnsafeMutableRawPointer(mutating: part.baseAddress), iov_len: part.count)
            }
            vectors.append(vector)
            checkQueueResult(nacre_ring_writev(ring, file, vector, UInt32(parts.count), offset, durable ? 1 : 0, tag))
        case .read(let buffer, let offset):
            checkQueueResult(nacre_ring_read(ring, file, buffer.baseAddress, UInt32(buffer.count), offset, tag))
        case .flush: checkQueueResult(nacre_ring_datasync(ring, file, tag))
        case .allocate(let offset, let length): checkQueueResult(nacre_ring_allocate(ring, file, offset, length, tag))
        case .punch(let offset, let length): checkQueueResult(nacre_ring_punch(ring, file, offset, length, tag))
        }
    }

    /// Queues an operation on a range of the device. `operation` gets an offset in a file, and the part of the range there.
    @inline(__always)
    private func queue(at offset: UInt64, count: Int, tag: IOTag, _ operation: (UInt64, Range<Int>) -> FileOperation) {
        guard offset + UInt64(count) > firstFileEnd else {
            let (file, offset) = fileAndOffset(offset)
            return queue(operation(offset, 0..<count), on: file, tag: tag)
        }
        let parts = files.parts(at: offset, count: count)
        let tag = parts.count == 1 ? tag : splits.begin(tag, parts: parts.count)
        for part in parts { queue(operation(part.offset, part.range), on: part.file.descriptor, tag: tag) }
    }

    /// Queues a write; `durable` makes it RWF_DSYNC, so that no flush has to follow.
    public func write(_ parts: [UnsafeRawBufferPointer], at offset: UInt64, durable: Bool, tag: IOTag) {
        if parts.count == 1 { return write(parts[0], at: offset, durable: durable, tag: tag) }
        queueWrite(parts, at: offset, durable: durable, tag: tag)
    }

    /// Queues a write of one buffer.
    public func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64, durable: Bool, tag: IOTag) {
        guard case .ring(let ring) = engine, offset + UInt64(bytes.count) <= firstFileEnd else {
            return queueWrite([bytes], at: offset, durable: durable, tag: tag)
        }
        meter.recordStart(tag, bytes: bytes.count, now: Self.nowMicroseconds)
        let (file, offset) = fileAndOffset(offset), sync: Int32 = durable && !unsafeNoFlush ? 1 : 0
        checkQueueResult(nacre_ring_write(ring, file, bytes.baseAddress, UInt32(bytes.count), offset, sync, tag))
    }

    private func queueWrite(_ parts: [UnsafeRawBufferPointer], at offset: UInt64, durable: Bool, tag: IOTag) {
        let count = parts.reduce(0) { $0 + $1.count }, durable = durable && !unsafeNoFlush
        meter.recordStart(tag, bytes: count, now: Self.nowMicroseconds)
        queue(at: offset, count: count, tag: tag) {
            .write($1.count == count ? parts : parts.bytes(in: $1), offset: $0, durable: durable)
        }
    }

    /// Queues a read.
    public func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64, tag: IOTag) {
        meter.recordStart(tag, bytes: buffer.count, now: Self.nowMicroseconds)
        queue(at: offset, count: buffer.count, tag: tag) { .read(.init(rebasing: buffer[$1]), offset: $0) }
    }

    /// Queues an fdatasync of the block files. The journal needs none: its records are written durably.
    public func flush(tag: IOTag) {
        if unsafeNoFlush {
            ready.append(IOCompletion(tag: tag, result: 0))
            signalEventDescriptor()
            return
        }
        meter.recordStart(tag, now: Self.nowMicroseconds)
        let tag = files.all.count == 1 ? tag : splits.begin(tag, parts: files.all.count)
        for file in files.all { queue(.flush, on: file.descriptor, tag: tag) }
    }

    /// Queues a fallocate. One growth at a time.
    public func grow(to size: UInt64, tag: IOTag) {
        precondition(growing == nil && size > self.size, "growing to \(size) from \(self.size)")
        growing = Growth(tag: tag, size: size, freeBytesAtStart: left)
        fill(at: self.size, count: Int(size - self.size), tag: tag)
    }

    /// Queues a fallocate.
    public func fill(at offset: UInt64, count: Int, tag: IOTag) {
        meter.recordStart(tag, now: Self.nowMicroseconds)
        queue(at: offset, count: count, tag: tag) { .allocate(offset: $0, length: UInt64($1.count)) }
    }

    /// Queues a fallocate that punches a hole.
    public func punch(at offset: UInt64, count: Int, tag: IOTag) {
        meter.recordStart(tag, now: Self.nowMicroseconds)
        queue(at: offset, count: count, tag: tag) { .punch(offset: $0, length: UInt64($1.count)) }
    }

    /// Starts a computation on a worker thread.
    public func compute(_ work: @escaping @Sendable () -> Void, tag: IOTag) {
        if workers == nil {
            workers = WorkerThreads(limit: Self.workerLimit, eventDescriptor: eventDescriptor) {
                $0.work()
                return $0.tag
            }
        }
        workers?.queue((work, tag))
        workers?.submit()
    }

    /// Submits all queued operations in one system call. Makes no call if nothing is queued.
    public func submit() throws(DeviceError) {
        guard case .ring(let ring) = engine else {
            if case .threads(let threads) = engine { threads.submit() }
            return
        }
        let result = queueError != 0 ? -queueError : nacre_ring_submit(ring)
        for vector in vectors { vector.deallocate() }
        vectors.removeAll(keepingCapacity: true)
        if result < 0 { throw DeviceError(code: -result, "io_uring: \(String(cString: strerror(-result)))") }
    }

    /// Takes completions from the ring.
    public func poll(_ completions: inout [IOCompletion]) {
        completions.append(contentsOf: ready)
        ready.removeAll(keepingCapacity: true)
        workers?.reap { completions.append(IOCompletion(tag: $0, result: 0)) }
        switch engine {
        case .threads(let threads): threads.reap { recordCompletion(tag: $0.tag, result: $0.result, &completions) }
        case .ring(let ring):
            while true {
                let count = Int(nacre_ring_reap(ring, reaped, UInt32(Self.reapLimit)))
                for n in 0..<count { recordCompletion(tag: reaped[n].tag, result: reaped[n].result, &completions) }
                if count < Self.reapLimit { return }
            }
        }
    }

    private func recordCompletion(tag: IOTag, result: Int64, _ completions: inout [IOCompletion]) {
        guard let whole = splits.complete(tag, result: result) else { return }
        meter.recordCompletion(whole.tag, now: Self.nowMicroseconds)
        if let growth = growing, growth.tag == whole.tag {
            growing = nil
            if whole.result >= 0 { size = growth.size } else { growthError = Int32(-whole.result) }
        }
        completions.append(whole)
    }

    public func takeActivity() -> DeviceActivity { meter.takeActivity(now: Self.nowMicroseconds) }

    private static var nowMicroseconds: UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return UInt64(time.tv_sec) * 1_000_000 + UInt64(time.tv_nsec) / 1000
    }

    private func signalEventDescriptor() {
        var one: UInt64 = 1
        _ = Glibc.write(eventDescriptor, &one, 8)
    }

    /// Reads by plain system calls.
    public func readNow(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(DeviceError) {
        for part in parts(at: offset, count: buffer.count) {
            try readNow(into: .init(rebasing: buffer[part.range]), from: part.file, at: part.offset)
        }
    }

    private func readNow(into buffer: UnsafeMutableRawBufferPointer, from source: DataFiles.File, at offset: UInt64)
        throws(DeviceError)
    {
        let (file, path) = (source.descriptor, source.path)
        var done = 0
        while done < buffer.count {
            let count = pread(file, buffer.baseAddress! + done, buffer.count - done, off_t(offset) + off_t(done))
            if count < 0 && errno == EINTR { continue }
            guard count >= 0 else { throw .fromErrno("cannot read \(path) at \(offset)") }
            guard count > 0 else {
                throw DeviceError(code: EIO, "\(path) ends within \(offset)+\(buffer.count): truncated?")
            }
            done += count
        }
    }

    /// Writes by plain system calls, extending the file if necessary.
    public func writeNow(_ buffer: UnsafeRawBufferPointer, at offset: UInt64) throws(DeviceError) {
        for part in parts(at: offset, count: buffer.count) {
            var done = 0
            while done < part.range.count {
                let source = buffer.baseAddress! + part.range.lowerBound + done
                let count = pwrite(
                    part.file.descriptor, source, part.range.count - done, off_t(part.offset) + off_t(done))
                if count < 0 && errno == EINTR { continue }
                guard count > 0 else { throw .fromErrno("cannot write \(part.file.path) at \(part.offset)") }
                done += count
            }
        }
        size = max(size, offset + UInt64(buffer.count))
    }

    /// Writes with many operations in flight. Uses a temporary device, because this one may belong to another thread.
    public func writeNow(_ writes: [PositionedWrite]) throws(DeviceError) {
        guard !writes.isEmpty else { return }
        // Uses the same open files, which have the locks, so that the next process waits for these writes too.
        let other = try FileDevice(
            files: files, journal: journal, unsafeNoFlush: unsafeNoFlush, withoutRing: fallbackReason != nil
        )
        var next = 0, inFlight = 0
        var completions: [IOCompletion] = []
        var failure: DeviceError?
        while inFlight > 0 || next < writes.count && failure == nil {
            while failure == nil, inFlight < Self.writesNowInFlight, next < writes.count {
                other.write(writes[next].parts, at: writes[next].offset, durable: false, tag: IOTag(next))
                next += 1
                inFlight += 1
            }
            // Even after a failure, the memory must stay until the last write has ended.
            try other.submit()
            try other.waitForCompletion()
            completions.removeAll(keepingCapacity: true)
            other.poll(&completions)
            inFlight -= completions.count
            for completion in completions where completion.result < 0 {
                let code = Int32(-completion.result)
                failure = DeviceError(
                    code: code,
                    "cannot write \(path) at \(writes[Int(completion.tag)].offset): \(String(cString: strerror(code)))")
            }
        }
        if let failure { throw failure }
        size = max(size, writes.map { $0.offset + UInt64($0.parts.reduce(0) { $0 + $1.count }) }.max() ?? 0)
    }

    /// Flushes by a plain system call.
    public func flushNow() throws(DeviceError) {
        for file in descriptors where !unsafeNoFlush && fdatasync(file) != 0 {
            throw .fromErrno("cannot flush \(path(of: file))")
        }
    }

    /// Allocates by a plain system call. If a growth is in progress, waits for that instead.
    public func growNow(to size: UInt64) throws(DeviceError) {
        guard size > self.size else { return }
        guard growing == nil else { return try awaitGrowth() }
        try fillNow(at: self.size, count: Int(size - self.size))
        self.size = size
        try flushNow()
    }

    /// Punches a hole by a plain system call.
    public func punchNow(at offset: UInt64, count: Int) throws(DeviceError) {
        for part in files.parts(at: offset, count: count)
        where nacre_punch_hole(part.file.descriptor, part.offset, UInt64(part.range.count)) != 0 {
            throw .fromErrno("cannot punch a hole into \(part.file.path) at \(part.offset)")
        }
    }

    /// Allocates by a plain system call.
    public func fillNow(at offset: UInt64, count: Int) throws(DeviceError) {
        for part in files.parts(at: offset, count: count) {
            try FileSpace(descriptor: part.file.descriptor, path: part.file.path).allocate(
                at: part.offset, count: part.range.count)
        }
    }

    /// Waits until something is complete.
    private func waitForCompletion() throws(DeviceError) {
        let result: Int32
        switch engine {
        case .ring(let ring): result = nacre_ring_wait(ring)
        case .threads(let threads): return threads.wait()
        }
        guard result >= 0 else { throw DeviceError(code: -result, "io_uring: \(String(cString: strerror(-result)))") }
    }

    /// Waits until the growth in progress has ended. Keeps other completions for `poll`.
    private func awaitGrowth() throws(DeviceError) {
        let before = size
        while growing != nil {
            try submit()
            try waitForCompletion()
            var taken: [IOCompletion] = []
            poll(&taken)
            ready.append(contentsOf: taken)
        }
        signalEventDescriptor()
        guard size > before else { throw DeviceError(code: growthError, "cannot grow \(path)") }
    }
}

extension DeviceError {
    /// The failure of the last system call.
    static func fromErrno(_ context: String) -> DeviceError {
        let code = errno
        return DeviceError(code: code, "\(context): \(String(cString: strerror(code)))")
    }
}
