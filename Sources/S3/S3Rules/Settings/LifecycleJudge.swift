import S3Format
import Wire

/// Decides which versions are due. It is given all versions of each name, newest first, and keeps a constant state.
package struct LifecycleJudge: Sendable {
    /// A version that is due.
    package struct Verdict: Sendable {
        package var name: Bytes
        package var entry: ObjectEntry
        /// Where the version must still be: `newest` for a current version, `only` for an expired delete marker.
        package var rank: VersionChange.Rank
        /// The rules that make it due, if its details match one of them; nil if it is due in any case.
        fileprivate var rules: [LifecycleRule]?

        package var needsDetails: Bool {
            rules?.allSatisfy { !$0.tags.isEmpty || $0.filtersBySize && entry.size == 0 } ?? false
        }

        /// The size of a dynamic large object is not known.
        package func holds(for details: ObjectDetails) -> Bool {
            rules?.contains {
                $0.tags.allSatisfy(details.tags.contains) && !($0.filtersBySize && details.segmentPrefix != nil)
            } ?? true
        }
    }

    private struct NameState {
        var name: Bytes
        var rules: [LifecycleRule]
        /// When the previous version was written, which is when the next one became old.
        var successorTime: UInt64
        var olderVersions: UInt64 = 0
        /// The delete marker on top, while no older version is known to stay.
        var marker: Verdict?
    }

    private let rules: [LifecycleRule]
    private let now: UInt64
    private let day: UInt64
    private var state: NameState?

    /// Times are in milliseconds.
    package init(_ rules: [LifecycleRule], now: UInt64, day: UInt64) {
        (self.rules, self.now, self.day) = (rules, now, day)
    }

    package mutating func judge(_ name: Bytes, _ entry: ObjectEntry) -> [Verdict] {
        guard var state, state.name == name else { return finish() + begin(name, entry) }
        let due = state.rules.filter { rule in
            guard let days = rule.noncurrentDays, state.olderVersions >= rule.keptVersions else { return false }
            return rule.covers(name, entry) && LifecycleRule.due(days, after: state.successorTime, day: day) <= now
        }
        // Delete markers do not use up the versions that a rule keeps.
        if !entry.isMarker { state.olderVersions += 1 }
        state.successorTime = entry.modified
        if due.isEmpty { state.marker = nil }
        self.state = state
        return due.isEmpty ? [] : [Verdict(name: name, entry: entry, rank: .older, rules: due)]
    }

    private mutating func begin(_ name: Bytes, _ entry: ObjectEntry) -> [Verdict] {
        state = NameState(name: name, rules: rules.filter { $0.covers(name) }, successorTime: entry.modified)
        let matching = state?.rules.filter { $0.covers(name, entry) } ?? []
        let expired = matching.filter { $0.expiry(of: entry, day: day) ?? .max <= now }
        if entry.isMarker {
            if matching.contains(where: \.removesMarkers) || expired.contains(where: { $0.days != nil }) {
                state?.marker = Verdict(name: name, entry: entry, rank: .only, rules: nil)
            }
            return []
        }
        let rules = entry.expires ?? .max <= now ? nil : expired
        return rules?.isEmpty == true ? [] : [Verdict(name: name, entry: entry, rank: .newest, rules: rules)]
    }

    /// Ends the last name.
    package mutating func finish() -> [Verdict] { state.take()?.marker.map { [$0] } ?? [] }
}
