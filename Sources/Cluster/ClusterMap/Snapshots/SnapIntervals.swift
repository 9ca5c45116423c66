import Wire

/// A set of snapshots, stored as runs of consecutive IDs: the removed snapshots of a pool form few runs, however many
/// there are.
public struct SnapIntervals: Hashable, Sendable, WireValue {
    /// The runs, ascending, with a gap of at least one ID between any two.
    public private(set) var runs: [ClosedRange<UInt64>] = []

    /// No snapshots.
    public init() {}

    /// These snapshots.
    public init(_ snaps: some Sequence<SnapID>) {
        for snap in snaps { insert(snap) }
    }

    /// True when the set is empty.
    public var isEmpty: Bool { runs.isEmpty }

    /// The oldest snapshot.
    public var first: SnapID? { runs.first.map { SnapID($0.lowerBound) } }

    /// The number of snapshots.
    public var count: UInt64 { runs.reduce(0) { $0 + ($1.upperBound - $1.lowerBound + 1) } }

    /// Index of the first run that does not end before `value`.
    private func index(notBefore value: UInt64) -> Int {
        var low = 0
        var high = runs.count
        while low < high {
            let middle = (low + high) / 2
            if runs[middle].upperBound < value { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// True when the snapshot is in the set.
    public func contains(_ snap: SnapID) -> Bool { run(of: snap) != nil }

    /// The run that the snapshot is in.
    public func run(of snap: SnapID) -> ClosedRange<UInt64>? {
        let index = index(notBefore: snap.rawValue)
        return index < runs.count && runs[index].contains(snap.rawValue) ? runs[index] : nil
    }

    /// Adds a snapshot. Adding one again is no error.
    public mutating func insert(_ snap: SnapID) { insert(snap.rawValue...snap.rawValue) }

    /// Adds a run.
    public mutating func insert(_ run: ClosedRange<UInt64>) {
        precondition(run.lowerBound > 0 && run.upperBound <= SnapID.last.rawValue, "snapshots \(run)")
        // Merges the new run with the runs that it touches.
        let from = index(notBefore: run.lowerBound - 1)
        var to = from
        var merged = run
        while to < runs.count, runs[to].lowerBound <= run.upperBound + 1 {
            merged = min(merged.lowerBound, runs[to].lowerBound)...max(merged.upperBound, runs[to].upperBound)
            to += 1
        }
        runs.replaceSubrange(from..<to, with: CollectionOfOne(merged))
    }

    /// Adds all of another set.
    public mutating func formUnion(_ other: SnapIntervals) {
        for run in other.runs { insert(run) }
    }

    /// Removes a snapshot.
    public mutating func remove(_ snap: SnapID) {
        var one = SnapIntervals()
        one.insert(snap)
        self = subtracting(one)
    }

    /// The snapshots that are not in `other`.
    public func subtracting(_ other: SnapIntervals) -> SnapIntervals {
        var result = SnapIntervals()
        var index = 0
        for run in runs {
            var from = run.lowerBound
            // If the sets are similar, the next run is usually the right one.
            if index < other.runs.count, other.runs[index].upperBound < from { index = other.index(notBefore: from) }
            while index < other.runs.count, other.runs[index].lowerBound <= run.upperBound {
                let hole = other.runs[index]
                if hole.lowerBound > from { result.runs.append(from...hole.lowerBound - 1) }
                from = hole.upperBound + 1
                // The hole may reach into the next run.
                if hole.upperBound > run.upperBound { break }
                index += 1
            }
            if from <= run.upperBound { result.runs.append(from...run.upperBound) }
        }
        return result
    }

    /// The snapshots that are in both.
    public func intersection(_ other: SnapIntervals) -> SnapIntervals { subtracting(subtracting(other)) }

    /// The oldest runs, at most `count`.
    public func prefix(_ count: Int) -> SnapIntervals {
        var result = SnapIntervals()
        result.runs = Array(runs.prefix(count))
        return result
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        try self.init(from: &reader, limit: MapLimits.removedSnapRanges)
    }

    /// Decodes what `encode` wrote. Runs that are empty, out of order or touch are refused.
    public init(from reader: inout ByteReader, limit: Int = MapLimits.removedSnapRanges) throws(WireError) {
        runs = try reader.readArray(atMost: limit) { r throws(WireError) in
            let (first, last) = (try r.readU64(), try r.readU64())
            guard first > 0, first <= last, last <= SnapID.last.rawValue else {
                throw WireError("snapshots \(first) to \(last) are not a range")
            }
            return first...last
        }
        for (one, next) in zip(runs, runs.dropFirst()) where next.lowerBound <= one.upperBound + 1 {
            throw WireError("snapshots \(next.lowerBound) after \(one.upperBound): the ranges touch or overlap")
        }
    }

    /// The runs as bytes: a count, then first and last of each.
    public func encode(into writer: inout ByteWriter) {
        writer.writeArray(runs) { writer, run in
            writer.writeU64(run.lowerBound)
            writer.writeU64(run.upperBound)
        }
    }
}

extension SnapIntervals: CustomStringConvertible {
    /// The runs as people write them: `1-3,7`.
    public var description: String {
        runs.map { $0.lowerBound == $0.upperBound ? "\($0.lowerBound)" : "\($0.lowerBound)-\($0.upperBound)" }
            .joined(separator: ",")
    }
}
