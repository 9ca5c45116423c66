import Protocol
import Wire

/// Returns the changes of an image or snapshot since an earlier snapshot, as the records of a diff. Data that an image
/// inherits from its parent counts as its own here.
public final class DiffExporter {
    private let reader: ImageReader
    private let isWhole: Bool
    private var waiting: [DiffRecord]
    private var isEnded = false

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
        isWhole = from == nil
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
            switch piece.part {
            case .zeroes(let count): if !isWhole { waiting.append(.zeros(offset: piece.offset, length: UInt64(count))) }
            case .data(let data):
                for (range, isZero) in data.zeroAndDataRanges(at: piece.offset, of: Self.grain) {
                    let (offset, length) = (piece.offset + UInt64(range.lowerBound), UInt64(range.count))
                    if isZero {
                        waiting.append(.zeros(offset: offset, length: length))
                    } else {
                        waiting += [.data(offset: offset, length: length), .bytes(data[range])]
                    }
                }
                waiting.reverse()
            }
        }
        return waiting.popLast()
    }

    /// The offset in the image that has been reached.
    public var position: UInt64 { reader.position }

    /// Waits for the requests in progress. Must be called before the image is closed.
    public func end() async { await reader.end() }
}
