import Protocol
import RADOS
import S3Format
import Storage
import Wire

/// Stored content that no index entry refers to yet.
struct StoredContent: Sendable {
    var size: UInt64
    var location: ContentLocation
    /// The plain data, if it is to be stored inline in the index shard.
    var inlineData = Bytes.empty
    /// The MD5 of the content. With SSE-C, a keyed hash of it.
    var digest: Bytes
    var checksums: [ChecksumKind: String] = [:]

    /// The checksums as headers.
    var checksumFields: [(name: String, value: String)] {
        ChecksumKind.allCases.compactMap { kind in checksums[kind].map { (kind.field, $0) } }
    }
}

/// Where and how content is stored.
struct ContentTarget: Sendable {
    var owner: ContentOwner
    /// The pool of large content; nil for `s3.data`.
    var pool: PoolID?
    var key: ObjectKey?
    var mayBeInline: Bool

    init(object name: Name, in bucket: S3Bucket, _ key: ObjectKey?) {
        (owner, mayBeInline) = (.object(bucket: bucket.name, key: name), true)
        (pool, self.key) = (bucket.settings.dataPool, key)
    }

    init(partOf upload: UInt64, in bucket: S3Bucket, _ key: ObjectKey?) {
        (owner, mayBeInline) = (.part(upload: upload), false)
        (pool, self.key) = (bucket.settings.dataPool, key)
    }

    /// Log2 of the size of a piece.
    fileprivate var order: UInt8 { pool == nil ? S3Limits.pieceOrder : S3Limits.wholePieceOrder }

    /// The size of a write. An erasure-coded pool encodes a whole piece at once, and smaller writes only later.
    fileprivate var transferBytes: UInt64 { pool == nil ? UInt64(S3Limits.transferBytes) : 1 << UInt64(order) }
}

/// A buffer of body data, with its memory lease.
private struct Buffer: Sendable {
    var offset: UInt64
    var bytes: Bytes
    var lease: MemoryBudget.Lease

    var isLast: Bool { bytes.count < lease.size }
}

/// Splits a body into the buffers that are written to the cluster. Used by one task at a time.
private final class BodyBuffers: @unchecked Sendable {
    private let body: RequestBody
    private let memory: MemoryBudget
    /// Received bytes that did not fit into the last buffer.
    private var leftover = Bytes.empty
    /// Where the next buffer begins.
    private(set) var offset: UInt64 = 0

    init(_ body: RequestBody, _ memory: MemoryBudget) { (self.body, self.memory) = (body, memory) }

    /// The next bytes, limited by the end of their piece and by available memory. Empty at the end of the body. All but
    /// the last buffer hold whole segments of encryption.
    func next(for target: ContentTarget) async throws(S3Error) -> Buffer {
        let piece: UInt64 = 1 << UInt64(target.order)
        // Ask for one byte more than the declared length, so that the end of the body is read and verified.
        let left = body.length.map { $0 - offset + 1 } ?? .max
        let lease = memory.buffer(upTo: Int(min(target.transferBytes, piece - offset % piece, left)))
        if leftover.isEmpty { leftover = try await body.next() ?? .empty }
        var writer = ByteWriter(capacity: leftover.isEmpty ? 1 : lease.size)
        while !leftover.isEmpty {
            let count = min(leftover.count, lease.size - writer.count)
            writer.writeRaw(leftover[0..<count])
            leftover = count == leftover.count ? .empty : leftover[count..<leftover.count]
            if writer.count == lease.size { break }
            leftover = try await body.next() ?? .empty
        }
        let buffer = Buffer(offset: offset, bytes: writer.finish(), lease: lease)
        offset += UInt64(buffer.bytes.count)
        return buffer
    }
}

extension S3Store {
    /// Stores a request's body. On return, it is durable on all replicas. On failure, its data is removed, unless the
    /// cluster cannot confirm that.
    func store(
        _ body: RequestBody, to target: ContentTarget, within reservation: QuotaEnforcer.Reservation?
    ) async throws(S3Error) -> StoredContent {
        func stored(at location: ContentLocation) -> StoredContent {
            let digest = target.key?.conceal(digest: body.digest) ?? body.digest
            return StoredContent(size: body.received, location: location, digest: digest, checksums: body.checksums)
        }
        guard body.length ?? 0 <= S3Limits.maxPutBytes else { throw RequestBody.tooLarge }
        let buffers = BodyBuffers(body, memory)
        var first: Buffer? = try await buffers.next(for: target)
        // A first buffer that is not full holds the whole body.
        if let bytes = first?.bytes, bytes.isEmpty || target.mayBeInline && bytes.count <= S3FormatLimits.content {
            try await reservation?.extend(body.received)
            var content = stored(at: .inline)
            content.inlineData = bytes
            return content
        }
        var target = target
        let size = first?.isLast == true ? body.received : body.length ?? .max
        if size < S3Limits.minBytesInDataPool { target.pool = nil }
        let id = try await contentTracker.allocateID(in: target.pool)
        let location = ContentLocation.body(id, order: target.order)
        if let failure = await write(&first, buffers, to: target, as: id, within: reservation) {
            contentTracker.abandon(location, after: failure)
            throw failure
        }
        reclaimer.recordStored(body.received)
        return stored(at: location)
    }

    /// Writes a body as it arrives, a few requests at a time. `next` is the first buffer; it is taken so that its
    /// memory is freed. Returns the failure, if any, once all requests have been answered.
    private func write(
        _ next: inout Buffer?, _ buffers: BodyBuffers, to target: ContentTarget, as id: BodyID,
        within reservation: QuotaEnforcer.Reservation?
    ) async -> S3Error? {
        await withTaskGroup(of: (piece: UInt64, error: S3Error?).self) { group in
            // The piece of each write in flight, in ascending order.
            var (inFlight, failure): ([UInt64], S3Error?) = ([], nil)
            // An error with an uncertain outcome takes precedence, because it determines the cleanup.
            func recordFailure(_ error: S3Error?) {
                if let error, failure == nil || error.isUncertain { failure = error }
            }
            do throws(S3Error) {
                while next?.bytes.isEmpty == false, failure == nil {
                    let piece = (next?.offset ?? 0) >> UInt64(target.order)
                    // The request's own memory covers one small buffer in flight.
                    let window = next?.lease.isSmall == true ? 1 : S3Limits.transfersInFlight
                    // Limit the gaps that a crash can leave: the orphan search needs the first piece, and stops after
                    // `transfersInFlight` missing ones.
                    let lastPiece = inFlight.first.map { $0 == 0 && id.pool != nil ? 0 : $0 + UInt64(window - 1) }
                    if inFlight.count >= window || piece > lastPiece ?? piece, let ended = await group.next() {
                        recordFailure(ended.error)
                        if let index = inFlight.firstIndex(of: ended.piece) { inFlight.remove(at: index) }
                        continue
                    }
                    try await reservation?.extend(buffers.offset)
                    if let buffer = next.take() {
                        group.addTask { (piece, await self.write(buffer, to: target, as: id)) }
                        inFlight.append(piece)
                    }
                    next = try await buffers.next(for: target)
                }
            } catch {
                recordFailure(error)
            }
            for await ended in group { recordFailure(ended.error) }
            return failure
        }
    }

    private func write(_ buffer: Buffer, to target: ContentTarget, as id: BodyID) async -> S3Error? {
        defer { withExtendedLifetime(buffer) {} }
        let (piece, start) = ContentPools.locate(buffer.offset, order: target.order)
        let bytes = target.key?.cipher(for: id).seal(buffer.bytes, at: buffer.offset) ?? buffer.bytes
        let isWhole = id.pool != nil && start == 0 && (buffer.isLast || buffer.bytes.count == target.transferBytes)
        let offset = target.key == nil ? start : ContentCipher.storedOffset(of: start)
        var steps: [ObjectOperation] = [isWhole ? .writeFull(data: bytes) : .write(offset: offset, data: bytes)]
        if buffer.offset == 0 { steps.append(.setAttribute(name: ContentOwner.attribute, value: target.owner.encoded)) }
        do throws(RADOSError) {
            _ = try await contentPools.perform(steps, onPiece: piece, of: id)
            return nil
        } catch {
            return S3Error(error, "storing a content")
        }
    }

    /// A range of the stored content of an unlocked object.
    func content(of object: StoredObject, _ range: Range<UInt64>) async throws(S3Error) -> any ContentSource {
        object.entry.location == .inline
            ? SingleContent(object.inlineData[Int(range.lowerBound)..<Int(range.upperBound)])
            : ContentReader(self, try await extents(of: object.entry, range), object.key)
    }

    /// Reads a part and computes its checksum.
    func checksum(_ kind: ChecksumKind, of part: PartRecord, _ key: ObjectKey?) async throws(S3Error) -> String {
        var extents: [ContentReader.Extent] = []
        if case .body(let body, let order) = part.location {
            extents = [ContentReader.Extent(body: body, order: order, offset: 0, length: part.size)]
        }
        let body = RequestBody(copying: ContentReader(self, extents, key), length: part.size)
        body.addChecksumAlgorithm(kind)
        while try await body.next() != nil {}
        return body.checksums[kind] ?? ""
    }
}
