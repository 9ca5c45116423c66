import Protocol
import Wire

/// Returns the changes of an image or snapshot since an earlier snapshot, as the records of a diff. Data that an image
/// inherits from its parent counts as its own here.
public final class DiffExporter {
    private let image: any ImageAccess
    private let reader: ImageReader
    private let isWhole: Bool
    private var waiting: [DiffRecord]
    private var isEnded = false
    /// If true, zeros that take space are exported as data. So a thick image keeps its reservation.
    var keepsStoredZeros = false

    /// The minimum run of stored zeros that is exported as a zero record, because every record has a cost for the
    /// receiver.
    static let grain = 64 << 10

    /// The changes of `image` since `from`, or all its data. `to` is the snapshot at which the image was opened.
    /// `ranges` are where it can have data, see `Images.occupied`.
    public init(
        of image: any ImageAccess, since from: ImageSnapshot? = nil, to: ImageSnapshot? = nil,
        in ranges: [Range<UInt64>]? = nil, wholeObjects: Bool = false
    ) {
        let query = from.map { ImageQuery.hasChanged(since: $0.id) } ?? .hasData
        reader = ImageReader(image, ExtentScan(of: image, query, in: ranges, wholeObjects: wholeObjects))
        (self.image, isWhole) = (image, from == nil)
        waiting = []
        if let from { waiting.append(.from(from.name)) }
        if let to { waiting += [.to(to.name), .isProtected(to.isProtected)] }
        waiting.append(.size(image.size))
        waiting.reverse()
    }

    /// The next record; nil after the end.
    public func next() async throws(RBDError) -> DiffRecord? {
        while waiting.isEmpty {
            guard !isEnded else { return nil }
            guard let piece = try await reader.next() else {
                isEnded = true
                return .end
            }
            waiting = try await (keepsStoredZeros ? exactRecords(of: piece) : records(of: piece)).reversed()
        }
        return waiting.popLast()
    }

    private func records(of piece: ImageReader.Piece) -> [DiffRecord] {
        switch piece.part {
        case .zeroes(let count): isWhole ? [] : [.zeros(offset: piece.offset, length: UInt64(count))]
        case .data(let data):
            data.zeroAndDataRanges(at: piece.offset, of: Self.grain).flatMap { range, isZero -> [DiffRecord] in
                let (offset, length) = (piece.offset + UInt64(range.lowerBound), UInt64(range.count))
                return isZero
                    ? [.zeros(offset: offset, length: length)]
                    : [.data(offset: offset, length: length), .bytes(data[range])]
            }
        }
    }

    /// Records of data for all that takes space, and of zeros for the rest.
    private func exactRecords(of piece: ImageReader.Piece) async throws(RBDError) -> [DiffRecord] {
        let data = if case .data(let data) = piece.part { data } else { Bytes(repeating: 0, count: piece.part.count) }
        let whole = piece.offset..<piece.offset + UInt64(data.count)
        var stored = [whole]
        // A change may have been a discard.
        if !isWhole, data.zeroAndDataRanges(at: piece.offset, of: ImageLimits.sparseBlock).contains(where: \.isZero) {
            let scan = ExtentScan(of: image, in: [whole])
            stored = []
            do { while let found = try await scan.next() { stored += found } } catch {
                await scan.end()
                throw error
            }
        }
        var (records, position) = ([DiffRecord](), whole.lowerBound)
        for range in stored + [whole.upperBound..<whole.upperBound] {
            if position < range.lowerBound {
                records.append(.zeros(offset: position, length: range.lowerBound - position))
            }
            position = range.upperBound
            guard !range.isEmpty else { continue }
            let start = Int(range.lowerBound - piece.offset)
            records += [
                .data(offset: range.lowerBound, length: UInt64(range.count)), .bytes(data[start..<start + range.count]),
            ]
        }
        return records
    }

    /// The offset in the image that has been reached.
    public var position: UInt64 { reader.position }

    /// Waits for the requests in progress. Must be called before the image is closed.
    public func end() async { await reader.end() }
}
