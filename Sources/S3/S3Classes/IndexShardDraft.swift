import ObjectClass
import Protocol
import S3Format
import Storage
import Wire

/// Applies the changes of a request to an index shard. Only `destroy` removes a version, and it checks the lock.
struct IndexShardDraft {
    private typealias Version = IndexShardRows.Version

    private var rows: IndexShardRows
    /// The time of the gateway and of this OSD, in milliseconds since 1970.
    private let now: UInt64
    private let ownTime: UInt64
    private var garbage: [Garbage] = []

    init(_ context: any ObjectContext, _ request: IndexShardRequest) throws(ClassFailure) {
        rows = try IndexShardRows(context, reading: request.changes.compactMap(\.name).map(IndexShardRow.entry.key))
        guard rows.range.bucket == request.bucket else { throw .errno(Errno.stale) }
        (now, ownTime) = (request.now, context.wallNanoseconds / 1_000_000)
        guard now <= ownTime + IndexShardRequest.clockSkew, ownTime <= now + IndexShardRequest.lifetime else {
            throw .errno(Errno.timedOut)
        }
    }

    mutating func apply(_ change: IndexShardChange) throws(ClassFailure) {
        if let name = change.name {
            guard rows.range.contains(name) else { throw .errno(Errno.range) }
            guard !rows.range.isMoving(name) else { throw .errno(Errno.busy) }
        }
        switch change {
        case .put(let name, let entry, let details, let content, let upload):
            if let upload {
                let key = UploadEntry.key(name, upload)
                guard try rows.value(key) != nil else { throw .errno(Errno.noData) }
                rows.set(key, nil)
            }
            try put(entry, name, details: details, content: content)
        case .remove(let name):
            if let current = try rows.current(name), !current.entry.isNumbered { try remove(current, LockAuthority()) }
        case .change(let name, let change): try apply(change, to: name)
        case .begin(let name, let upload): rows.set(UploadEntry.key(name, upload.number), upload.value)
        case .abandon(let name, let upload):
            let key = UploadEntry.key(name, upload)
            guard try rows.value(key) != nil else { return }
            rows.set(key, nil)
            add(Garbage(due: now, location: .upload(upload, attempt: 0), size: 0))
        case .forget(let keys):
            guard keys.allSatisfy({ $0.count > 0 && $0[0] == IndexShardRow.garbage.rawValue }) else {
                throw .errno(Errno.invalid)
            }
            for key in keys { rows.set(key, nil) }
        }
    }

    /// Writes the changes to the shard, and returns the encoded `IndexShardOutcome`.
    mutating func finish() throws(ClassFailure) -> Bytes {
        try rows.finish()
        return IndexShardOutcome(rows.sums, garbage).encoded
    }

    private mutating func put(
        _ entry: ObjectEntry, _ name: Bytes, details: Bytes = .empty, content: Bytes = .empty
    ) throws(ClassFailure) {
        guard content.count == entry.inlineBytes else { throw .errno(Errno.invalid) }
        var entry = entry
        entry.detailBytes = UInt32(details.count)
        if !entry.isNumbered, let old = try rows.find(.null, of: name) {
            try destroy(old, LockAuthority(), keeping: entry.location)
        }
        if let newest = try rows.newest(name) {
            if newest.entry.stamp >= entry.stamp {
                if entry.isNumbered {
                    // A request that is executed twice finds its own version.
                    if try rows.find(entry.version, of: name)?.entry == entry { return }
                    throw VersionRefusal.notNewest.failure
                }
                entry.ownStamp = newest.entry.stamp &+ 1
            }
            if newest.kind == .entry { try move(newest, to: .version) }
            let older = try rows.history(name).count
            // One delete marker may exceed the limit, so that an object can always be deleted.
            guard older < S3FormatLimits.versions || entry.isMarker && !newest.entry.isMarker else {
                throw VersionRefusal.tooMany.failure
            }
            guard content.isEmpty || !entry.isNumbered || older < S3FormatLimits.inlineVersions else {
                throw VersionRefusal.notInline.failure
            }
        }
        try rows.addEntryRow(entry, name, as: entry.isMarker ? .version : .entry)
        let rowName = entry.version.rowName(name)
        if !details.isEmpty { rows.set(IndexShardRow.details.key(rowName), details) }
        if !content.isEmpty { rows.set(IndexShardRow.content.key(rowName), content) }
    }

    private mutating func apply(_ change: VersionChange, to name: Bytes) throws(ClassFailure) {
        guard let version = try rows.find(change.version, of: name) else {
            if change.action == .remove, change.expected == nil { return }
            throw .errno(Errno.canceled)
        }
        guard change.expected ?? version.encoded == version.encoded, try hasRank(version, change.rank) else {
            throw .errno(Errno.canceled)
        }
        var (entry, authority) = (version.entry, change.authority)
        authority.time = min(authority.time, ownTime)
        switch change.action {
        case .remove: return try remove(version, authority)
        case .cover(let marker): return try put(marker, name)
        case .describe(let details):
            rows.set(version.key(.details), details.isEmpty ? nil : details)
            (entry.detailBytes, entry.revision) = (UInt32(details.count), entry.revision &+ 1)
        case .retain(let retention):
            guard entry.lock.allows(retention, with: authority) else { throw VersionRefusal.locked.failure }
            entry.lock.retention = retention
        case .hold(let isHeld): entry.lock.isHeld = isHeld
        }
        try rows.removeEntryRow(version)
        try rows.addEntryRow(entry, name, as: version.kind)
    }

    private mutating func hasRank(_ version: Version, _ rank: VersionChange.Rank) throws(ClassFailure) -> Bool {
        guard rank != .any else { return true }
        let isNewest = try rows.newest(version.name)?.encoded == version.encoded
        guard rank == .only else { return isNewest == (rank == .newest) }
        let others = try rows.history(version.name).count
        return isNewest && others == (version.kind == .entry ? 0 : 1)
    }

    /// Removes a version, and promotes the next one.
    private mutating func remove(_ version: Version, _ authority: LockAuthority) throws(ClassFailure) {
        try destroy(version, authority, keeping: nil)
        if let next = try rows.newest(version.name), next.kind == .version, !next.entry.isMarker {
            try move(next, to: .entry)
        }
    }

    private mutating func move(_ version: Version, to kind: IndexShardRow) throws(ClassFailure) {
        try rows.removeEntryRow(version)
        try rows.addEntryRow(version.entry, version.name, as: kind)
    }

    /// Removes a version's omap entries. Its content becomes garbage, unless it is `kept`.
    private mutating func destroy(
        _ version: Version, _ authority: LockAuthority, keeping kept: ContentLocation?
    ) throws(ClassFailure) {
        guard version.entry.lock.allowsRemoval(with: authority) else { throw VersionRefusal.locked.failure }
        try rows.removeEntryRow(version)
        if version.entry.detailBytes > 0 { rows.set(version.key(.details), nil) }
        if version.entry.hasContentRow { rows.set(version.key(.content), nil) }
        if version.entry.location != kept, let garbage = Garbage(of: version.entry, at: now) { add(garbage) }
    }

    private mutating func add(_ garbage: Garbage) {
        rows.set(garbage.row.key, garbage.row.value)
        self.garbage.append(garbage)
    }
}

extension VersionRefusal {
    fileprivate var failure: ClassFailure { .errno(rawValue) }
}
