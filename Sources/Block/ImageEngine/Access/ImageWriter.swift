import Protocol
import Wire

/// Writes to an image with many requests in progress. All data is durable when `finish` has returned.
public final class ImageWriter {
    private struct Request {
        var offset: UInt64
        var count: Int
        var reply: PendingOutcome
    }

    private let image: any ImageAccess
    private var requests: [Request] = []
    private var bytes = 0

    /// How many bytes and how many requests may be in progress.
    static let bytesAhead = 48 << 20
    static let requestsAhead = 128

    public init(_ image: any ImageAccess) { self.image = image }

    /// Writes `data`. Returns when the requests are started. Throws the failure of this write or of an earlier one.
    public func write(offset: UInt64, _ data: Bytes) async throws(RBDError) {
        var position = 0
        while position < data.count {
            let start = offset + UInt64(position)
            // Split the write at object boundaries, so that the requests do not wait for each other.
            let remaining = Int(image.objectSize - start % image.objectSize)
            let part = data[position..<min(data.count, position + remaining)]
            try await begin(.write(offset: start, data: part), at: start, part.count)
            position += part.count
        }
    }

    /// Writes `data` except for blocks of zeros. These are discarded, or skipped if nothing is stored there yet. Blocks
    /// begin at multiples of `grain`.
    public func write(
        offset: UInt64, _ data: Bytes, withoutZerosOf grain: Int, isNew: Bool
    ) async throws(RBDError) {
        for (range, isZero) in data.zeroAndDataRanges(at: offset, of: grain) {
            let start = offset + UInt64(range.lowerBound)
            if !isZero {
                try await write(offset: start, data[range])
            } else if !isNew {
                try await zero(offset: start, UInt64(range.count))
            }
        }
    }

    /// Makes a range read as zeros, and frees its space.
    public func zero(offset: UInt64, _ length: UInt64) async throws(RBDError) {
        guard length > 0 else { return }
        try await begin(.discard(offset: offset, length: length), at: offset, 0)
    }

    private func begin(_ operation: ImageOperation, at offset: UInt64, _ count: Int) async throws(RBDError) {
        while requests.count >= Self.requestsAhead || (bytes > 0 && bytes + count > Self.bytesAhead) {
            try await awaitOldestRequest()
        }
        requests.append(Request(offset: offset, count: count, reply: image.begin(operation)))
        bytes += count
    }

    private func awaitOldestRequest() async throws(RBDError) {
        let request = requests.removeFirst()
        bytes -= request.count
        if case .failed(let errno) = await request.reply.outcome {
            throw image.failure(errno, "writing at \(request.offset)")
        }
    }

    /// Waits until all requests are done.
    public func finish() async throws(RBDError) {
        while !requests.isEmpty { try await awaitOldestRequest() }
    }

    /// Waits for the requests in progress, and ignores their results. Must be called before the image is closed.
    public func end() async {
        while let request = requests.popLast() { _ = await request.reply.outcome }
    }
}

extension Bytes {
    /// Splits the bytes, which begin at `offset`, into runs of all-zero blocks and runs of data blocks. A partial block
    /// counts as a block.
    package func zeroAndDataRanges(at offset: UInt64, of grain: Int) -> [(range: Range<Int>, isZero: Bool)] {
        var runs: [(range: Range<Int>, isZero: Bool)] = []
        var position = 0
        while position < count {
            let end = Swift.min(count, position + grain - Int(offset &+ UInt64(position)) % grain)
            let isZero = self[position..<end].isAllZero
            if let last = runs.last, last.isZero == isZero {
                runs[runs.count - 1].range = last.range.lowerBound..<end
            } else {
                runs.append((position..<end, isZero))
            }
            position = end
        }
        return runs
    }
}
