import Protocol
import RADOS
import S3Format
import Storage
import Wire

/// Content that was stored and that no row names yet.
struct StoredContent: Sendable {
    var size: UInt64
    var place: ContentLocation
    /// The bytes themselves, where the leaf is to have them.
    var inLeaf = Bytes.empty
    /// The MD5.
    var digest: Bytes
    var checksums: [ChecksumKind: String] = [:]

    /// The checksums as headers.
    var checksumFields: [(name: String, value: String)] {
        ChecksumKind.allCases.compactMap { kind in checksums[kind].map { (kind.field, $0) } }
    }
}

extension ContentOwner {
    /// Parts are always stored on their own.
    fileprivate var mayBeInLeaf: Bool { if case .object = self { true } else { false } }
}

/// Bytes of a body, and their memory.
private struct Buffer: Sendable {
    var offset: UInt64
    var bytes: Bytes
    var lease: MemoryBudget.Lease
}

/// Cuts a body into the buffers that are written to the cluster. Used by one task at a time.
private final class BodyBuffers: @unchecked Sendable {
    private let body: RequestBody
    private let memory: MemoryBudget
    /// What has come behind the last buffer.
    private var rest = Bytes.empty
    /// Where the next buffer begins.
    private(set) var offset: UInt64 = 0

    init(_ body: RequestBody, _ memory: MemoryBudget) { (self.body, self.memory) = (body, memory) }

    /// As many of the next bytes as there are, up to the end of their piece and to what memory allows; none at the end.
    func next() async throws(S3Error) -> Buffer {
        let piece: UInt64 = 1 << UInt64(S3Limits.pieceOrder)
        // A byte more than was announced, so that the end of the body is read and checked.
        let left = body.length.map { $0 - offset + 1 } ?? .max
        let lease = memory.buffer(upTo: Int(min(UInt64(S3Limits.transfer), piece - offset % piece, left)))
        if rest.isEmpty { rest = try await body.next() ?? .empty }
        var writer = ByteWriter(capacity: rest.isEmpty ? 1 : lease.size)
        while !rest.isEmpty {
            let count = min(rest.count, lease.size - writer.count)
            writer.writeRaw(rest[0..<count])
            rest = count == rest.count ? .empty : rest[count..<rest.count]
            if writer.count == lease.size { break }
            rest = try await body.next() ?? .empty
        }
        let buffer = Buffer(offset: offset, bytes: writer.finish(), lease: lease)
        offset += UInt64(buffer.bytes.count)
        return buffer
    }
}

extension S3Store {
    /// Stores what a request brings. Once this returns, it is on disk in all copies; when it throws, nothing of it is left, or the cluster
    /// could not say so.
    func store(
        _ body: RequestBody, for owner: ContentOwner, within reservation: Reservation
    ) async throws(S3Error) -> StoredContent {
        let buffers = BodyBuffers(body, memory)
        var first: Buffer? = try await buffers.next()
        // What is shorter than its buffer is all there is.
        if let bytes = first?.bytes, bytes.isEmpty || owner.mayBeInLeaf && bytes.count <= S3FormatLimits.content {
            try await reservation.cover(body.received)
            return StoredContent(
                size: body.received, place: .leaf, inLeaf: bytes, digest: body.digest, checksums: body.checksums)
        }
        let id = try await newBody()
        let place = ContentLocation.body(id, order: S3Limits.pieceOrder)
        if let failure = await write(&first, buffers, of: owner, to: id, within: reservation) {
            abandon(place, after: failure)
            throw failure
        }
        noteStored(body.received)
        return StoredContent(size: body.received, place: place, digest: body.digest, checksums: body.checksums)
    }

    /// Writes a body while it comes, a few requests at a time. `next` has come already, and is taken so that its memory
    /// is freed. Returns when all requests have been answered, with what went wrong.
    private func write(
        _ next: inout Buffer?, _ buffers: BodyBuffers, of owner: ContentOwner, to id: BodyID,
        within reservation: Reservation
    ) async -> S3Error? {
        await withTaskGroup(of: S3Error?.self) { group in
            var (underWay, failure): (Int, S3Error?) = (0, nil)
            // A write that may still happen decides what is to be done afterwards.
            func note(_ error: S3Error?) {
                if let error, failure == nil || error.isUncertain { failure = error }
            }
            do throws(S3Error) {
                while next?.bytes.isEmpty == false, failure == nil {
                    // The request's own memory covers one small buffer in flight.
                    if underWay >= (next?.lease.isSmall == true ? 1 : S3Limits.transfersInFlight) {
                        note(await group.next() ?? nil)
                        underWay -= 1
                        continue
                    }
                    try await reservation.cover(buffers.offset)
                    if let buffer = next.take() {
                        let (object, start) = Self.place(of: buffer.offset, in: id, order: S3Limits.pieceOrder)
                        group.addTask {
                            defer { withExtendedLifetime(buffer) {} }
                            return await self.write(
                                buffer.bytes, at: start, to: object, of: buffer.offset == 0 ? owner : nil)
                        }
                        underWay += 1
                    }
                    next = try await buffers.next()
                }
            } catch {
                note(error)
            }
            for await ended in group { note(ended) }
            return failure
        }
    }

    private func write(
        _ bytes: Bytes, at offset: UInt64, to object: ObjectName, of owner: ContentOwner?
    ) async -> S3Error? {
        var steps: [ObjectOperation] = [.write(offset: offset, data: bytes)]
        if let owner { steps.append(.setAttribute(name: ContentOwner.attribute, value: owner.encoded)) }
        do throws(RADOSError) {
            _ = try await data.perform(steps, on: object)
            return nil
        } catch {
            return S3Error(error, "storing a content")
        }
    }

    /// The object that has a byte of a content, and where.
    static func place(of offset: UInt64, in id: BodyID, order: UInt8) -> (ObjectName, offset: UInt64) {
        (id.object(piece: offset >> UInt64(order)), offset & ((1 << UInt64(order)) - 1))
    }

    /// Removes a content of at most so many bytes. True when none of it is left.
    @discardableResult
    func remove(_ place: ContentLocation, size: UInt64) async -> Bool {
        switch place {
        case .leaf: return true
        case .body(let id, let order):
            // The first piece goes last: where it is missing, nothing is left.
            for piece in (0...(max(size, 1) - 1) >> UInt64(order)).reversed() {
                do throws(RADOSError) { _ = try await data.perform([.remove], on: id.object(piece: piece)) } catch {
                    if error.isAnswer, error.errno == Errno.noEntry { continue }
                    report("a content that is no more in use cannot be removed yet: \(error)")
                    return false
                }
            }
            return true
        case .upload(let number, _): return await removeUpload(number)
        }
    }
}
