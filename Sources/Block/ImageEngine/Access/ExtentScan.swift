import Protocol
import Wire

/// Scans an image in order for the ranges that match a query, with several requests in flight.
public final class ExtentScan {
    private let image: any ImageAccess
    private let query: ImageQuery
    private let wholeObjects: Bool
    /// The ranges that are still to be searched, the last one first.
    private var remainingRanges: [Range<UInt64>]
    private var pendingQueries: [(range: Range<UInt64>, reply: PendingOutcome)] = []
    /// The offset up to which the scan is complete.
    public private(set) var position: UInt64 = 0
    /// These ranges match, whatever the image answers.
    package var knownMatches = RangeSet<UInt64>()

    private static let objectsPerQuery: UInt64 = 256
    private static let maxQueriesInFlight = 4

    /// Searches `ranges` of the image, which must be in order; by default all of it. With `wholeObjects`, a whole
    /// stripe set matches if any part of it does.
    public init(
        of image: any ImageAccess, _ query: ImageQuery = .hasData, in ranges: [Range<UInt64>]? = nil,
        wholeObjects: Bool = false
    ) {
        self.image = image
        self.query = query
        self.wholeObjects = wholeObjects
        remainingRanges = (ranges ?? [0..<image.size]).reversed().compactMap {
            let range = $0.clamped(to: 0..<image.size)
            return range.isEmpty ? nil : range
        }
    }

    /// The next ranges; nil after the last. The result may be empty although more follow. Adjacent ranges may be
    /// returned separately.
    public func next() async throws(RBDError) -> [Range<UInt64>]? {
        while pendingQueries.count < Self.maxQueriesInFlight, let range = remainingRanges.popLast() {
            // Each query ends at the end of an object.
            let most = (range.lowerBound / image.objectSize + Self.objectsPerQuery) * image.objectSize
            let part = range.lowerBound..<min(most, range.upperBound)
            if part.upperBound < range.upperBound { remainingRanges.append(part.upperBound..<range.upperBound) }
            pendingQueries.append((part, startQuery(part)))
        }
        guard !pendingQueries.isEmpty else { return nil }
        let (range, reply) = pendingQueries.removeFirst()
        let outcome = await reply.outcome
        guard case .extents(let extents) = outcome else {
            guard case .failed(let errno) = outcome else { preconditionFailure("a query ended with \(outcome)") }
            throw image.failure(errno, "its content at \(range.lowerBound) is unknown")
        }
        var found: [Range<UInt64>] = []
        position = range.lowerBound
        for extent in extents {
            if extent.matches { add(position..<position + extent.length, to: &found) }
            position += extent.length
        }
        if !knownMatches.isEmpty {
            found = Array(
                knownMatches.intersection(RangeSet(range.lowerBound..<position)).union(RangeSet(found)).ranges)
        }
        // A reply with too many extents covers only the start of the range.
        if position < range.upperBound {
            pendingQueries.insert((position..<range.upperBound, startQuery(position..<range.upperBound)), at: 0)
        }
        return found
    }

    private func add(_ range: Range<UInt64>, to found: inout [Range<UInt64>]) {
        guard wholeObjects else { return found.append(range) }
        let whole = image.layout.setSize
        let first = range.lowerBound / whole * whole
        let end = min(image.size, (range.upperBound + whole - 1) / whole * whole)
        if let last = found.last, last.upperBound >= first {
            found[found.count - 1] = last.lowerBound..<end
        } else {
            found.append(first..<end)
        }
    }

    private func startQuery(_ range: Range<UInt64>) -> PendingOutcome {
        image.begin(.ask(query, offset: range.lowerBound, length: range.upperBound - range.lowerBound))
    }

    /// Passes all ranges to `body`, part by part. No request remains in progress, even if this throws.
    public func forEach(_ body: ([Range<UInt64>]) async throws -> Void) async throws {
        do {
            while let found = try await next() { try await body(found) }
        } catch {
            await end()
            throw error
        }
    }

    /// Waits for the requests in progress. Must be called before the image is closed.
    public func end() async {
        remainingRanges = []
        while let (_, reply) = pendingQueries.popLast() { _ = await reply.outcome }
    }
}
