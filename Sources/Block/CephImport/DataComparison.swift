import Glibc
import RBD
import Tasks
import Wire

/// Reads ranges of an image in Ceph and of its copy. Writing only what differs keeps the copy thin, and keeps what it
/// shares with its snapshots and its parent.
struct DataComparison: Sendable {
    let source: CephImage
    let copy: AsyncImage
    let pacer: Pacer

    /// Work is recorded and reported after so many bytes.
    private static let batchBytes: UInt64 = 64 << 20
    private static let pieceBytes: UInt64 = 4 << 20
    /// Reading a shorter gap is cheaper than another request.
    private static let gapBytes: UInt64 = 64 << 10
    private static let blockBytes = 4096
    private static let width = 6

    /// Makes the copy equal in these ranges. `advance` gets each offset before which that is durable.
    func equalize(_ ranges: RangeSet<UInt64>, advance: (UInt64) async throws -> Void) async throws {
        try await forEachDifference(in: ranges, advance: advance) { offset, data in
            let writer = ImageWriter(copy)
            do {
                try await writer.write(offset: offset, data, withoutZerosOf: Self.blockBytes, isNew: false)
                try await writer.finish()
            } catch {
                await writer.end()
                throw error
            }
        }
    }

    /// Throws EBADMSG at a difference.
    func requireEqual(_ ranges: RangeSet<UInt64>, advance: (UInt64) async throws -> Void) async throws {
        try await forEachDifference(in: ranges, advance: advance) { offset, _ in
            throw RBDError(errno: EBADMSG, "'\(copy.label)' differs from Ceph's \(source.label) at byte \(offset)")
        }
    }

    private func forEachDifference(
        in ranges: RangeSet<UInt64>, advance: (UInt64) async throws -> Void,
        _ body: @escaping @Sendable (UInt64, Bytes) async throws -> Void
    ) async throws {
        var (batch, bytes) = ([Range<UInt64>](), UInt64(0))
        let all = Self.pieces(of: ranges)
        for piece in all {
            batch.append(piece)
            bytes += UInt64(piece.count)
            guard bytes >= Self.batchBytes || piece == all.last else { continue }
            _ = try await batch.concurrentMap(width: Self.width) { piece in
                try await pacer.admit(piece.count)
                async let present = read(piece)
                let wanted = try await source.read(piece)
                for run in Self.differences(wanted, try await present) {
                    try await body(piece.lowerBound + UInt64(run.lowerBound), wanted[run])
                }
            }
            try await advance(piece.upperBound)
            (batch, bytes) = ([], 0)
        }
    }

    private static func pieces(of ranges: RangeSet<UInt64>) -> [Range<UInt64>] {
        var pieces: [Range<UInt64>] = []
        for range in ranges.ranges {
            var start = range.lowerBound
            while start < range.upperBound {
                let end = min(range.upperBound, (start / pieceBytes + 1) * pieceBytes)
                if let last = pieces.last, start - last.upperBound < gapBytes,
                    last.lowerBound / pieceBytes == start / pieceBytes
                {
                    pieces[pieces.count - 1] = last.lowerBound..<end
                } else {
                    pieces.append(start..<end)
                }
                start = end
            }
        }
        return pieces
    }

    private static func differences(_ one: Bytes, _ other: Bytes) -> [Range<Int>] {
        guard one != other else { return [] }
        let blocks = stride(from: 0, to: one.count, by: blockBytes).map { $0..<min($0 + blockBytes, one.count) }
        return Array(RangeSet(blocks.filter { one[$0] != other[$0] }).ranges)
    }

    private func read(_ range: Range<UInt64>) async throws -> Bytes {
        let parts: [ImagePart] =
            switch await copy.begin(.read(offset: range.lowerBound, length: range.count)).outcome {
            case .data(let data): [.data(data)]
            case .parts(let parts): parts
            case .failed(let errno): throw copy.failure(errno, "reading at \(range.lowerBound)")
            default: [.zeroes(range.count)]
            }
        return .encoding(capacity: range.count) { writer in
            for part in parts {
                switch part {
                case .data(let data): writer.writeRaw(data)
                case .zeroes(let count): writer.writeRaw(Bytes(repeating: 0, count: count))
                }
            }
        }
    }
}
