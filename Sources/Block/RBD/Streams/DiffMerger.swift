import Wire

/// Combines two consecutive diffs into one, from the beginning of the first to the end of the second. A state machine
/// without I/O that asks for more of either diff. Both have their changes in the order of the image.
public struct DiffMerger: Sendable {
    /// The next step.
    public enum Step: Sendable {
        case record(DiffRecord)
        /// More of the first or the second diff must arrive.
        case needsFirst, needsSecond
        /// There is nothing more.
        case ended
    }

    /// The state of one of the two diffs.
    private struct Side {
        var input = StreamInput()
        var decoder = DiffDecoder()
        var from: Name?
        var to: Name?
        var size: UInt64?
        /// The unreturned rest of the next change; nil if it has not arrived, or there is none.
        var change: (range: Range<UInt64>, isData: Bool)?
        var isEnded = false
        var last: UInt64 = 0

        /// Reads up to the next change. False when more must arrive first.
        mutating func readToNextChange(_ name: String) throws(WireError) -> Bool {
            while change == nil, !isEnded {
                guard let record = try decoder.next(from: &input) else { return false }
                switch record {
                case .from(let name): from = name
                case .to(let name): to = name
                case .size(let bytes): size = bytes
                case .isProtected, .bytes: break
                case .end: isEnded = true
                case .data(let offset, let length): try begin(offset, length, isData: true, name)
                case .zeros(let offset, let length): try begin(offset, length, isData: false, name)
                }
            }
            return true
        }

        private mutating func begin(_ offset: UInt64, _ length: UInt64, isData: Bool, _ name: String) throws(WireError)
        {
            guard offset >= last else {
                throw WireError("the changes of the \(name) diff are out of order: \(offset) comes after \(last)")
            }
            last = offset + length
            if length > 0 { change = (offset..<offset + length, isData) }
        }

        /// Consumes the next change up to `end`.
        mutating func consumeChange(to end: UInt64) {
            guard let (range, isData) = change else { return }
            change = end < range.upperBound ? (end..<range.upperBound, isData) : nil
        }
    }

    private enum Phase {
        case beginning
        case changes
        /// Data of a change is passed on or skipped, up to an offset.
        case data(isFirst: Bool, end: UInt64, isPassedOn: Bool)
        case ended
    }

    private var first = Side()
    private var second = Side()
    private var phase = Phase.beginning
    private var waiting: [DiffRecord] = []
    /// The offset up to which the second diff's changes have been returned.
    private var covered: UInt64 = 0

    public init() {}

    /// More of the first diff has arrived.
    public mutating func appendFirst(_ piece: Bytes) { first.input.append(piece) }
    /// More of the second diff has arrived.
    public mutating func appendSecond(_ piece: Bytes) { second.input.append(piece) }

    /// The next step. Throws when the diffs are not consecutive, or when one of them is invalid.
    public mutating func next() throws(WireError) -> Step {
        while true {
            if !waiting.isEmpty { return .record(waiting.removeFirst()) }
            switch phase {
            case .ended: return .ended
            case .data(let isFirst, let end, let isPassedOn):
                guard let bytes = try nextData(isFirst, end) else { return isFirst ? .needsFirst : .needsSecond }
                if isPassedOn { return .record(.bytes(bytes)) }
            case .beginning, .changes:
                guard try first.readToNextChange("first") else { return .needsFirst }
                guard try second.readToNextChange("second") else { return .needsSecond }
                if case .beginning = phase { try begin() } else { chooseNextRange() }
            }
        }
    }

    /// The next data of a change, up to `end`.
    private mutating func nextData(_ isFirst: Bool, _ end: UInt64) throws(WireError) -> Bytes? {
        var side = isFirst ? first : second
        // Keep only one reference, so that the buffers are not copied.
        if isFirst { first = Side() } else { second = Side() }
        defer { if isFirst { first = side } else { second = side } }
        guard let start = side.change?.range.lowerBound,
            case .bytes(let bytes)? = try side.decoder.next(from: &side.input, atMost: end - start)
        else { return nil }
        side.consumeChange(to: start + UInt64(bytes.count))
        if start + UInt64(bytes.count) == end { phase = .changes }
        return bytes
    }

    private mutating func begin() throws(WireError) {
        guard first.to == second.from else {
            let (to, from) = (first.to.map { "snapshot '\($0)'" }, second.from.map { "snapshot '\($0)'" })
            throw WireError(
                "they do not follow each other: the first leads to \(to ?? "no snapshot"), the second begins at "
                    + (from ?? "the beginning of the image"))
        }
        guard let size = second.size else { throw WireError("the second diff has no size") }
        if let from = first.from { waiting.append(.from(from)) }
        if let to = second.to { waiting.append(.to(to)) }
        waiting.append(.size(size))
        phase = .changes
    }

    /// Chooses the next range. If both diffs change it, the second one wins.
    private mutating func chooseNextRange() {
        let size = second.size ?? 0
        // A range that was truncated and then added again by growing reads as zeros, regardless of its earlier
        // contents.
        if first.isEnded, first.change == nil, let end = first.size, end < size {
            first.size = size
            first.change = (end..<size, false)
        }
        if let (range, isData) = first.change, range.lowerBound < covered || range.lowerBound >= size {
            let end = range.lowerBound >= size ? range.upperBound : min(range.upperBound, covered)
            return skipFirstDiff(to: end, isData)
        }
        if let (range, isData) = second.change, range.lowerBound <= first.change?.range.lowerBound ?? .max {
            covered = range.upperBound
            return emitChange(range, isData, isFirst: false)
        }
        guard let (range, isData) = first.change else {
            waiting.append(.end)
            phase = .ended
            return
        }
        let end = min(range.upperBound, second.change?.range.lowerBound ?? .max, size)
        emitChange(range.lowerBound..<end, isData, isFirst: true)
    }

    private mutating func emitChange(_ range: Range<UInt64>, _ isData: Bool, isFirst: Bool) {
        let length = range.upperBound - range.lowerBound
        if isData {
            waiting.append(.data(offset: range.lowerBound, length: length))
            phase = .data(isFirst: isFirst, end: range.upperBound, isPassedOn: true)
        } else {
            waiting.append(.zeros(offset: range.lowerBound, length: length))
            if isFirst { first.consumeChange(to: range.upperBound) } else { second.consumeChange(to: range.upperBound) }
        }
    }

    private mutating func skipFirstDiff(to end: UInt64, _ isData: Bool) {
        if isData { phase = .data(isFirst: true, end: end, isPassedOn: false) } else { first.consumeChange(to: end) }
    }
}
