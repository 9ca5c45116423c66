import ObjectClass
import Protocol
import S3Format
import Storage
import Wire

/// The omap of an index shard, with the changes that a method has made so far.
struct IndexShardRows {
    /// The entry of a version, and the kind of row that holds it.
    struct Version {
        var name: Bytes
        var entry: ObjectEntry
        var encoded: Bytes
        var kind: IndexShardRow

        var key: Bytes { kind == .entry ? kind.key(name) : VersionPosition(name, entry.stamp).key }

        /// The key of the version's details or content.
        func key(_ row: IndexShardRow) -> Bytes { row.key(entry.version.rowName(name)) }
    }

    let range: IndexShardRange
    var sums = IndexShardUsage()
    private let context: any ObjectContext
    /// The rows that were read or changed; nil for one that is absent.
    private var known: [Bytes: Bytes?] = [:]
    /// The keys whose changes are not written yet.
    private var pending: Set<Bytes> = []
    /// The object names with unwritten changes to `version` rows.
    private var pendingNames: Set<Bytes> = []
    private var hasChanged = false

    /// Reads the range, the totals and, in the same step, the rows that the method is known to need.
    init(_ context: any ObjectContext, reading keys: [Bytes] = []) throws(ClassFailure) {
        self.context = context
        let attribute = try context.perform(.getAttribute(name: IndexShardRange.attribute))
        range = try S3Class.decode { () throws(WireError) in try IndexShardRange(decoding: attribute) }
        try loadIntoCache([IndexShardRow.sums.prefix] + keys)
        if let value = try value(IndexShardRow.sums.prefix) {
            sums = try S3Class.decode { () throws(WireError) in try IndexShardUsage(decoding: value) }
        }
    }

    // MARK: Rows

    private func rows(_ step: ObjectOperation) throws(ClassFailure) -> [KeyValue] {
        let output = try context.perform(step)
        return try S3Class.decode { () throws(WireError) in
            var reader = ByteReader(output)
            return try reader.readArray(atMost: Int(OperationLimits.listing)) { r throws(WireError) in
                try KeyValue(from: &r)
            }
        }
    }

    private mutating func loadIntoCache(_ keys: [Bytes]) throws(ClassFailure) {
        for key in keys { known.updateValue(nil, forKey: key) }
        for row in try rows(.getOmap(keys: keys)) { known[row.key] = row.value }
    }

    mutating func value(_ key: Bytes) throws(ClassFailure) -> Bytes? {
        if known[key] == nil { try loadIntoCache([key]) }
        return known[key] ?? nil
    }

    /// Sets a row, or removes it for nil.
    mutating func set(_ key: Bytes, _ value: Bytes?) {
        known.updateValue(value, forKey: key)
        pending.insert(key)
        hasChanged = true
    }

    mutating func hasNoRows(of kinds: [IndexShardRow]) throws(ClassFailure) -> Bool {
        for kind in kinds where try !rows(.listOmap(after: .empty, prefix: kind.prefix, limit: 1)).isEmpty {
            return false
        }
        return true
    }

    private mutating func flushPendingRows() throws(ClassFailure) {
        let keys = pending.sorted()
        let removed = keys.filter { known[$0] == .some(nil) }
        let entries = keys.compactMap { key in (known[key] ?? nil).map { KeyValue(key, $0) } }
        if !removed.isEmpty { try context.perform(.removeOmap(keys: removed)) }
        if !entries.isEmpty { try context.perform(.setOmap(entries: entries)) }
        (pending, pendingNames) = ([], [])
    }

    /// Writes the changes and the totals.
    mutating func finish() throws(ClassFailure) {
        guard hasChanged else { return }
        set(IndexShardRow.sums.prefix, sums.encoded)
        try flushPendingRows()
    }

    // MARK: Versions

    private func version(_ name: Bytes, _ value: Bytes?, _ kind: IndexShardRow) throws(ClassFailure) -> Version? {
        guard let value else { return nil }
        let entry = try S3Class.decode { () throws(WireError) in try ObjectEntry(decoding: value) }
        return Version(name: name, entry: entry, encoded: value, kind: kind)
    }

    mutating func history(_ name: Bytes) throws(ClassFailure) -> VersionHistory {
        guard sums.versions > 0, let value = try value(IndexShardRow.history.key(name)) else { return VersionHistory() }
        return try S3Class.decode { () throws(WireError) in try VersionHistory(decoding: value) }
    }

    /// The newest version, unless it is a delete marker.
    mutating func current(_ name: Bytes) throws(ClassFailure) -> Version? {
        let value = try value(IndexShardRow.entry.key(name))
        return try version(name, value, .entry)
    }

    mutating func newest(_ name: Bytes) throws(ClassFailure) -> Version? {
        if let current = try current(name) { return current }
        let history = try history(name)
        guard history.count > 0 else { return nil }
        let value = try value(VersionPosition(name, history.topStamp).key)
        return try version(name, value, .version)
    }

    /// The stamp of the `version` row that follows another; 0 if there is none.
    private mutating func stamp(after version: Version) throws(ClassFailure) -> UInt64 {
        if pendingNames.contains(version.name) { try flushPendingRows() }
        let next = try rows(.listOmap(after: version.key, prefix: VersionPosition.prefix(version.name), limit: 1)).first
        return try self.version(version.name, next?.value, .version)?.entry.stamp ?? 0
    }

    mutating func find(_ id: VersionID, of name: Bytes) throws(ClassFailure) -> Version? {
        if let current = try current(name), current.entry.version == id { return current }
        let stamp: UInt64? = if case .numbered(let stamp) = id { stamp } else { try history(name).nullStamp }
        guard let stamp else { return nil }
        let value = try value(VersionPosition(name, stamp).key)
        return try version(name, value, .version).flatMap { $0.entry.version == id ? $0 : nil }
    }

    /// Adds the row with a version's entry, and counts it.
    mutating func addEntryRow(_ entry: ObjectEntry, _ name: Bytes, as kind: IndexShardRow) throws(ClassFailure) {
        let version = Version(name: name, entry: entry, encoded: entry.encoded, kind: kind)
        try changeHistory(for: version) { history in
            history.count += 1
            history.topStamp = max(history.topStamp, entry.stamp)
            if !entry.isNumbered { history.nullStamp = entry.stamp }
        }
        set(version.key, version.encoded)
        sums.add(IndexShardUsage(entry, name, in: kind))
    }

    /// Removes the row with a version's entry. Its details and content stay.
    mutating func removeEntryRow(_ version: Version) throws(ClassFailure) {
        let old = version.kind == .version ? try history(version.name) : VersionHistory()
        let top = old.count > 1 && old.topStamp == version.entry.stamp ? try stamp(after: version) : old.topStamp
        try changeHistory(for: version) { history in
            history.topStamp = top
            history.count -= min(history.count, 1)
            if !version.entry.isNumbered { history.nullStamp = nil }
        }
        set(version.key, nil)
        sums.subtract(IndexShardUsage(version.entry, version.name, in: version.kind))
    }

    private mutating func changeHistory(
        for version: Version, _ change: (inout VersionHistory) -> Void
    ) throws(ClassFailure) {
        guard version.kind == .version else { return }
        var history = try history(version.name)
        change(&history)
        set(IndexShardRow.history.key(version.name), history.count == 0 ? nil : history.encoded)
        pendingNames.insert(version.name)
    }

    /// The output of the method `lookup`.
    mutating func lookupOutput(for lookup: VersionLookup) throws(ClassFailure) -> [Bytes] {
        let found = if let id = lookup.version { try find(id, of: lookup.name) } else { try newest(lookup.name) }
        guard let found else { return [] }
        let details = found.entry.detailBytes > 0 ? try value(found.key(.details)) : nil
        let content = lookup.wantsContent && found.entry.hasContentRow ? try value(found.key(.content)) : nil
        return [found.encoded, details ?? .empty, content ?? .empty]
    }
}
