import Wire

/// What changed between two versions of an object.
extension ObjectSnapshots {
    /// The ranges in which the object may differ between `since` and `until`, in order. Bytes that a version lacks
    /// count as zeros. If the object was created or removed in between, that is a change.
    public func changes(since: SnapID, until: SnapID = .head) -> [Range<UInt64>] {
        let (from, to) = (versionIndex(at: since), versionIndex(at: until))
        guard from != to else { return [] }
        guard let from, let to else { return wholeRange(size(of: from ?? to)) }
        var changed = wholeRange(max(size(of: from), size(of: to)))
        // Each clone records its overlap with the next newer version. A range that is in all overlaps has not changed.
        var same = clones[min(from, to)].overlap
        for clone in clones[min(from, to)..<max(from, to)].dropFirst() { same = Self.intersection(same, clone.overlap) }
        for range in same { changed = Self.subtract(range, out: changed) }
        return changed
    }

    /// True when both snapshots have the same version of the object, or neither has one.
    public func areSame(_ one: SnapID, _ other: SnapID) -> Bool { versionIndex(at: one) == versionIndex(at: other) }

    /// The index of the version that is read at a snapshot; the head comes after the clones. Nil for none.
    private func versionIndex(at snap: SnapID) -> Int? {
        guard snap <= sequence else { return headSize == nil ? nil : clones.count }
        guard let index = clones.firstIndex(where: { $0.id >= snap }), clones[index].snaps.contains(snap) else {
            return nil
        }
        return index
    }

    private func size(of version: Int?) -> UInt64 {
        guard let version else { return 0 }
        return version < clones.count ? clones[version].size : headSize ?? 0
    }

    private func wholeRange(_ size: UInt64) -> [Range<UInt64>] { size > 0 ? [0..<size] : [] }

    private static func intersection(_ left: [Range<UInt64>], _ right: [Range<UInt64>]) -> [Range<UInt64>] {
        var (result, a, b): ([Range<UInt64>], Int, Int) = ([], 0, 0)
        while a < left.count, b < right.count {
            let both = left[a].clamped(to: right[b])
            if !both.isEmpty { result.append(both) }
            if left[a].upperBound < right[b].upperBound { a += 1 } else { b += 1 }
        }
        return result
    }

    private static func subtract(_ hole: Range<UInt64>, out ranges: [Range<UInt64>]) -> [Range<UInt64>] {
        // Holes come in order, so only the last range can overlap this one.
        guard let last = ranges.last, last.overlaps(hole) else { return ranges }
        var result = Array(ranges.dropLast())
        if last.lowerBound < hole.lowerBound { result.append(last.lowerBound..<hole.lowerBound) }
        if hole.upperBound < last.upperBound { result.append(hole.upperBound..<last.upperBound) }
        return result
    }
}
