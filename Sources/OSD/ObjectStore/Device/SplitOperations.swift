/// Operations that concern several files. Each completes with its last part.
struct SplitOperations {
    private struct Pending {
        let tag: IOTag
        var partsLeft: Int
        /// The bytes moved so far, or the first error.
        var result: Int64 = 0
    }

    /// The tags of parts begin with a byte that no `TagKind` has.
    private static let mark: IOTag = 0xff << 56
    private var pending: [IOTag: Pending] = [:]
    private var count: UInt64 = 0

    /// Returns the tag for all parts.
    mutating func begin(_ tag: IOTag, parts: Int) -> IOTag {
        count += 1
        pending[Self.mark | count] = Pending(tag: tag, partsLeft: parts)
        return Self.mark | count
    }

    /// The completion of the whole operation; nil while other parts are in flight.
    @inline(__always)
    mutating func complete(_ tag: IOTag, result: Int64) -> IOCompletion? {
        guard tag >= Self.mark, var whole = pending.removeValue(forKey: tag) else {
            return IOCompletion(tag: tag, result: result)
        }
        whole.partsLeft -= 1
        if whole.result >= 0 { whole.result = result < 0 ? result : whole.result + result }
        guard whole.partsLeft > 0 else { return IOCompletion(tag: whole.tag, result: whole.result) }
        pending[tag] = whole
        return nil
    }
}

extension [UnsafeRawBufferPointer] {
    /// A range of the bytes of all buffers together.
    func bytes(in range: Range<Int>) -> [UnsafeRawBufferPointer] {
        var start = 0
        return compactMap { buffer in
            defer { start += buffer.count }
            let held = range.clamped(to: start..<start + buffer.count)
            return held.isEmpty
                ? nil : UnsafeRawBufferPointer(rebasing: buffer[held.lowerBound - start..<held.upperBound - start])
        }
    }
}
