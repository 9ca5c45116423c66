import S3Format
import Wire

/// Finds the versions that have expired under lifecycle rules. The caller passes all versions of each object, newest
/// first. Memory use does not depend on the number of versions.
package struct LifecycleEvaluator: Sendable {
    /// A version that has expired.
    package struct Expiration: Sendable {
        package var name: Bytes
        package var entry: ObjectEntry
        /// The position that the version must still have when it is removed: `newest` for a current version, `only` for
        /// an expired delete marker.
        package var rank: VersionChange.Rank
        /// The version expires if its details match one of these rules. Nil if it expires unconditionally.
        fileprivate var rules: [LifecycleRule]?

        package var needsDetails: Bool {
            rules?.allSatisfy { !$0.tags.isEmpty || $0.filtersBySize && entry.size == 0 } ?? false
        }

        /// Whether a rule matches these details. A size filter never matches a dynamic large object, whose size is
        /// unknown.
        package func holds(for details: ObjectDetails) -> Bool {
            rules?.contains {
                $0.tags.allSatisfy(details.tags.contains) && !($0.filtersBySize && details.segmentPrefix != nil)
            } ?? true
        }
    }

    private struct ObjectState {
        var name: Bytes
        var rules: [LifecycleRule]
        /// The modification time of the previously evaluated version. At that time, the next older version became
        /// noncurrent.
        var successorTime: UInt64
        var olderVersions: UInt64 = 0
        /// The object's expired delete marker. It is reset to nil if an older version must be kept.
        var marker: Expiration?
    }

    private let rules: [LifecycleRule]
    private let now: UInt64
    private let day: UInt64
    private var state: ObjectState?

    /// Times are in milliseconds.
    package init(_ rules: [LifecycleRule], now: UInt64, day: UInt64) {
        (self.rules, self.now, self.day) = (rules, now, day)
    }

    package mutating func evaluate(_ name: Bytes, _ entry: ObjectEntry) -> [Expiration] {
        guard var state, state.name == name else { return finish() + beginObject(name, entry) }
        let due = state.rules.filter { rule in
            guard let days = rule.noncurrentDays, state.olderVersions >= rule.keptVersions else { return false }
            return rule.covers(name, entry) && LifecycleRule.due(days, after: state.successorTime, day: day) <= now
        }
        // Delete markers do not count towards `NewerNoncurrentVersions`.
        if !entry.isMarker { state.olderVersions += 1 }
        state.successorTime = entry.modified
        if due.isEmpty { state.marker = nil }
        self.state = state
        return due.isEmpty ? [] : [Expiration(name: name, entry: entry, rank: .older, rules: due)]
    }

    private mutating func beginObject(_ name: Bytes, _ entry: ObjectEntry) -> [Expiration] {
        state = ObjectState(name: name, rules: rules.filter { $0.covers(name) }, successorTime: entry.modified)
        let matching = state?.rules.filter { $0.covers(name, entry) } ?? []
        let expired = matching.filter { $0.expiry(of: entry, day: day) ?? .max <= now }
        if entry.isMarker {
            if matching.contains(where: \.removesMarkers) || expired.contains(where: { $0.days != nil }) {
                state?.marker = Expiration(name: name, entry: entry, rank: .only, rules: nil)
            }
            return []
        }
        let rules = entry.expires ?? .max <= now ? nil : expired
        return rules?.isEmpty == true ? [] : [Expiration(name: name, entry: entry, rank: .newest, rules: rules)]
    }

    /// Finishes the current object, and returns its delete marker if that has expired.
    package mutating func finish() -> [Expiration] { state.take()?.marker.map { [$0] } ?? [] }
}
