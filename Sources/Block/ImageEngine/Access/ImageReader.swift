import Protocol
import Wire

/// Reads ranges of an image in order, with enough readahead that the caller seldom waits.
public final class ImageReader {
    /// Bytes of an image, or zeros that are not stored, with their offset.
    public struct Piece: Sendable {
        public var offset: UInt64
        public var part: ImagePart
    }

    private struct Request {
        var range: Range<UInt64>
        /// The parts of the range that are needed.
        var wanted: [Range<UInt64>]
        var reply: PendingOutcome
        var start: Double
    }

    private let image: any ImageAccess
    private let scan: ExtentScan
    /// Ranges that were found but not requested yet, the next one last.
    private var found: [Range<UInt64>] = []
    private var requests: [Request] = []
    private var bytes: UInt64 = 0
    private var pieces: [Piece] = []
    private var isScanComplete = false
    /// Set when reading from a remote site: the readahead window, and a clock in seconds.
    private var window: ReadWindow?
    private var now: () -> Double = { 0 }

    /// How many bytes and how many requests are read ahead.
    static let bytesAhead: UInt64 = 48 << 20
    static let requestsAhead = 64
    /// Gaps shorter than this are read along with the ranges around them, which is cheaper than another request.
    static let maxGapBytes: UInt64 = 64 << 10

    /// Reads the ranges that `scan` finds.
    public init(_ image: any ImageAccess, _ scan: ExtentScan) {
        self.image = image
        self.scan = scan
    }

    /// Reads the ranges that `scan` finds, over a link that may be slow. `now` is a clock in seconds.
    package convenience init(
        _ image: any ImageAccess, _ scan: ExtentScan, window: ReadWindow, now: @escaping () -> Double
    ) {
        self.init(image, scan)
        (self.window, self.now) = (window, now)
    }

    /// The next bytes; nil after the last.
    public func next() async throws(RBDError) -> Piece? {
        while pieces.isEmpty {
            try await fillReadahead()
            guard !requests.isEmpty else { return nil }
            let request = requests.removeFirst()
            bytes -= request.range.upperBound - request.range.lowerBound
            try collectPieces(await request.reply.outcome, of: request)
            window?.ended(UInt64(request.range.count), after: now() - request.start)
        }
        return pieces.popLast()
    }

    /// The offset that has been reached.
    public var position: UInt64 { requests.first?.range.lowerBound ?? scan.position }

    private func fillReadahead() async throws(RBDError) {
        while requests.isEmpty || (requests.count < Self.requestsAhead && bytes < window?.bytes ?? Self.bytesAhead) {
            while found.isEmpty, !isScanComplete {
                guard let more = try await scan.next() else {
                    isScanComplete = true
                    break
                }
                found = more.reversed()
            }
            guard let first = found.popLast() else { return }
            startRead(with: first)
        }
    }

    private func startRead(with first: Range<UInt64>) {
        let objectEnd = (first.lowerBound / image.objectSize + 1) * image.objectSize
        let end = min(objectEnd, first.lowerBound + (window?.requestBytes ?? image.objectSize))
        // Over a slow link, reading a gap costs more than sending another request.
        let gap = window == nil ? Self.maxGapBytes : 0
        var wanted: [Range<UInt64>] = []
        var next: Range<UInt64>? = first
        while let range = next, range.lowerBound < end,
            range.lowerBound <= (wanted.last?.upperBound ?? range.lowerBound) + gap
        {
            wanted.append(range.lowerBound..<min(range.upperBound, end))
            next = range.upperBound > end ? end..<range.upperBound : found.popLast()
        }
        if let next { found.append(next) }
        let range = wanted[0].lowerBound..<wanted[wanted.count - 1].upperBound
        bytes += range.upperBound - range.lowerBound
        let operation = ImageOperation.read(offset: range.lowerBound, length: Int(range.upperBound - range.lowerBound))
        requests.append(Request(range: range, wanted: wanted, reply: image.begin(operation), start: now()))
    }

    private func collectPieces(_ outcome: ImageOutcome, of request: Request) throws(RBDError) {
        let start = request.range.lowerBound
        let parts: [ImagePart]
        switch outcome {
        case .data(let data): parts = [.data(data)]
        case .zeroes: parts = [.zeroes(Int(request.range.upperBound - start))]
        case .parts(let some): parts = some
        case .failed(let errno): throw image.failure(errno, "reading at \(start)")
        case .done, .extents: preconditionFailure("a read ended with \(outcome)")
        }
        var position = start
        var wanted = request.wanted[...]
        for part in parts {
            let end = position + UInt64(part.count)
            while let range = wanted.first?.clamped(to: position..<end), !range.isEmpty {
                let inside = Int(range.lowerBound - position)..<Int(range.upperBound - position)
                let piece: ImagePart =
                    if case .data(let data) = part { .data(data[inside]) } else { .zeroes(inside.count) }
                pieces.append(Piece(offset: range.lowerBound, part: piece))
                // The rest of this range is in the next part.
                guard range.upperBound == wanted[wanted.startIndex].upperBound else { break }
                wanted.removeFirst()
            }
            position = end
        }
        pieces.reverse()
    }

    /// Waits for the requests in progress. Must be called before the image is closed.
    public func end() async {
        while let request = requests.popLast() { _ = await request.reply.outcome }
        await scan.end()
    }
}
