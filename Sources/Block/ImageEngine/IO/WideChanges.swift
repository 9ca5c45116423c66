/// The changes on several objects that have begun and not ended.
///
/// Such a change may be done on one object while it waits for another. If a later change replaced the finished part and
/// were acknowledged, repeating the whole of the first would undo that. So the later one waits.
struct WideChanges {
    private var changes: ContiguousArray<(slot: Int32, range: Range<UInt64>)> = []

    /// True if a change of this range must wait.
    @inline(__always)
    func delay(_ range: @autoclosure () -> Range<UInt64>?) -> Bool {
        guard !changes.isEmpty, let range = range() else { return false }
        return changes.contains { $0.range.overlaps(range) }
    }

    mutating func began(_ slot: Int32, on range: Range<UInt64>) { changes.append((slot, range)) }

    /// False if it was none of them.
    mutating func ended(_ slot: Int32) -> Bool {
        guard let index = changes.firstIndex(where: { $0.slot == slot }) else { return false }
        changes.remove(at: index)
        return true
    }
}
