import Protocol
import RADOS
import S3Format
import Storage
import Wire

/// Reads a range of stored content while it is being sent. Used by one task at a time.
final class ContentReader: ContentSource, @unchecked Sendable {
    /// A contiguous range of one body.
    struct Extent: Sendable {
        var body: BodyID
        var order: UInt8
        var offset: UInt64
        var length: UInt64
    }

    private let pools: ContentPools
    private let memory: MemoryBudget
    private let executor: (any TaskExecutor)?
    private var extents: ArraySlice<Extent>
    /// The read-ahead, in order. The cluster works while the client receives earlier data.
    private var ahead: [Task<Result<PrefetchedData, S3Error>, Never>] = []
    /// The memory lease for the bytes returned last, which the client may be slow to receive.
    private var currentLease: MemoryBudget.Lease?
    private let key: ObjectKey?

    /// Bytes that were read ahead, and their memory lease.
    private struct PrefetchedData: Sendable {
        var bytes: Bytes
        var lease: MemoryBudget.Lease
    }

    init(_ store: S3Store, _ extents: [Extent], _ key: ObjectKey?) {
        (pools, memory, executor, self.key) = (store.contentPools, store.memory, store.executor, key)
        self.extents = extents.filter { $0.length > 0 }[...]
    }

    func next() async throws(S3Error) -> Bytes? {
        currentLease = nil
        let first = ahead.isEmpty ? takeNextExtent(mayBeSmall: true) : nil
        while ahead.count < S3Limits.readsAhead, let (part, lease) = takeNextExtent(mayBeSmall: false) {
            ahead.append(Task(executorPreference: executor) { await self.read(part, ahead: lease) })
        }
        if let (part, lease) = first {
            currentLease = lease
            return try await read(part)
        }
        guard !ahead.isEmpty else { return nil }
        let next = try await ahead.removeFirst().value.get()
        currentLease = next.lease
        return next.bytes
    }

    private func read(_ part: Extent, ahead lease: MemoryBudget.Lease) async -> Result<PrefetchedData, S3Error> {
        do throws(S3Error) { return .success(PrefetchedData(bytes: try await read(part), lease: lease)) } catch {
            return .failure(error)
        }
    }

    /// The extent for the next read, and its memory lease; nil at the end.
    private func takeNextExtent(mayBeSmall: Bool) -> (Extent, MemoryBudget.Lease)? {
        guard var part = extents.first else { return nil }
        let start = ContentPools.locate(part.offset, order: part.order).offset
        let wanted = min(part.length, UInt64(S3Limits.transferBytes), 1 << UInt64(part.order) - start)
        let lease = memory.buffer(upTo: Int(wanted))
        guard mayBeSmall || !lease.isSmall else { return nil }
        part.length = UInt64(lease.size)
        if part.length == extents[extents.startIndex].length {
            extents.removeFirst()
        } else {
            extents[extents.startIndex].offset += part.length
            extents[extents.startIndex].length -= part.length
        }
        return (part, lease)
    }

    private func read(_ part: Extent) async throws(S3Error) -> Bytes {
        let (piece, start) = ContentPools.locate(part.offset, order: part.order)
        let plain = start..<start + part.length
        let stored = key == nil ? plain : ContentCipher.storedRange(of: plain)
        let step = ObjectOperation.read(offset: stored.lowerBound, length: UInt32(stored.count))
        let bytes: Bytes
        do throws(RADOSError) { bytes = try await pools.perform([step], onPiece: piece, of: part.body)[0] } catch {
            throw error.isAnswer && error.errno == Errno.noEntry
                ? Self.removedError : S3Error(error, "reading a content")
        }
        if let key { return try key.cipher(for: part.body).open(bytes, part.offset..<part.offset + part.length) }
        guard bytes.count == Int(part.length) else { throw Self.removedError }
        return bytes
    }

    /// The content was removed because the object has been replaced.
    static let removedError = {
        var error = S3Error(.internalError, "The content of the object is gone")
        error.isContentMissing = true
        return error
    }()
}
