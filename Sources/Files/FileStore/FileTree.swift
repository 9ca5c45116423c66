import FileFormat
import Glibc
import Reports
import Storage
import Wire

/// Accesses the inodes, directories and subvolumes in the rows of a `RowStore`, either live or in a snapshot.
///
/// All methods may throw `RowsNotLoaded`. A `generation` of nil selects the live state.
package final class FileTree {
    package let store: RowStore
    /// The decoded records, by their ids.
    package private(set) var subvolumes: [UInt32: Subvolume] = [:]
    /// The subvolume of each range.
    private var owners: [UInt32: UInt32] = [:]
    /// On rank 0: the records of the subvolumes that other ranks own, by subvolume id.
    package private(set) var assignments: [UInt32: RankAssignment] = [:]
    private var assignedRanges: [UInt32: UInt32] = [:]
    /// Restores the decoded records that the current transaction has changed.
    private var undo: [() -> Void] = []
    /// The subvolumes whose quota or usage the server must announce to clients.
    package var changedQuotas: Set<UInt32> = []
    /// For each subvolume in a group with a quota: the size to which it may grow. See `updateGroupLimits`.
    var groupLimits: [UInt32: GroupLimit] = [:]
    /// Receives a description of each row that cannot be read.
    package var reportDamage: (String) -> Void = { _ in }

    package init(_ store: RowStore) { self.store = store }

    /// Decodes the records of the subvolumes. Call it once, after the store has opened.
    package func load() throws {
        for row in try store.rows(from: RowKey.subvolumes, prefix: RowKey.subvolumes, limit: .max) {
            let subvolume = try Subvolume(json: row.value)
            updateCache(subvolume.id, subvolume)
        }
        for row in try store.rows(from: RowKey.assignments, prefix: RowKey.assignments, limit: .max) {
            let assignment = try RankAssignment(json: row.value)
            updateCache(assignment.id, assignment: assignment)
        }
    }

    /// Runs `body`. If it throws, all its changes are undone.
    package func transaction<Result>(_ body: () throws -> Result) throws -> Result {
        defer { undo = [] }
        do {
            return try store.transaction(body)
        } catch {
            for restore in undo.reversed() { restore() }
            throw error
        }
    }

    // MARK: Subvolumes

    /// The subvolume that contains an inode. Throws ESTALE if there is no such subvolume.
    package func subvolume(of number: InodeNumber) throws -> Subvolume {
        guard let id = owners[number.range], let subvolume = subvolumes[id] else { throw FileError(ESTALE) }
        return subvolume
    }

    /// All subvolumes with this name, newest first. There are several if older ones are retained for their snapshots.
    package func subvolumes(named name: Name, in group: Name) -> [Subvolume] {
        subvolumes.values.filter { $0.name == name && $0.group == group && $0.state != .removing }
            .sorted { $0.id > $1.id }
    }

    /// Like `subvolumes(named:in:)`, for the subvolumes on other ranks.
    package func assignments(named name: Name, in group: Name) -> [RankAssignment] {
        assignments.values.filter { $0.name == name && $0.group == group && $0.state != .removing }
            .sorted { $0.id > $1.id }
    }

    /// The names of all snapshots, oldest first. Includes those of retained subvolumes with the same name.
    package func snapshotNames(of subvolume: Subvolume) -> [Name] {
        subvolumes(named: subvolume.name, in: subvolume.group).reversed().flatMap { $0.snapshots.map(\.name) }
    }

    package func pendingClones(of snapshot: Subvolume.Snapshot, in subvolume: Subvolume) -> [Subvolume] {
        let source = Subvolume.Source(subvolume: subvolume.id, snap: snapshot.id)
        return subvolumes.values.filter { $0.state == .cloning && $0.source == source }.sorted { $0.id < $1.id }
    }

    package func subvolumeID(of number: InodeNumber) -> UInt32? { owners[number.range] }

    private func updateCache(_ id: UInt32, _ subvolume: Subvolume?) {
        for range in subvolumes[id]?.ranges ?? [] { owners[range] = nil }
        subvolumes[id] = subvolume
        for range in subvolume?.ranges ?? [] { owners[range] = id }
    }

    private func setRecord(of id: UInt32, to subvolume: Subvolume?) throws {
        try store.set(RowKey.subvolume(id), to: subvolume?.json())
        undo.append { [self, previous = subvolumes[id]] in updateCache(id, previous) }
        updateCache(id, subvolume)
    }

    package func put(_ subvolume: Subvolume) throws { try setRecord(of: subvolume.id, to: subvolume) }

    /// Changes the record of a subvolume. Throws ENOENT if it was removed.
    package func update(subvolume id: UInt32, _ change: (inout Subvolume) throws -> Void) throws {
        guard var subvolume = subvolumes[id] else { throw FileError(ENOENT, "the subvolume was removed") }
        try change(&subvolume)
        try put(subvolume)
    }

    /// Removes the record of a subvolume whose rows are gone.
    package func remove(subvolume id: UInt32) throws {
        for key in [RowKey.exporting(id), RowKey.usage(id)] { try store.set(key, to: nil) }
        try setRecord(of: id, to: nil)
    }

    package func usage(of id: UInt32) throws -> Usage {
        try store.value(of: RowKey.usage(id)).map(Usage.init(decoding:)) ?? Usage()
    }

    package func changeUsage(of subvolume: Subvolume, _ change: (inout Usage) -> Void) throws {
        var usage = try usage(of: subvolume.id)
        change(&usage)
        try store.set(RowKey.usage(subvolume.id), to: usage.encoded)
        if subvolume.quotaBytes > 0 || subvolume.quotaFiles > 0 || groupLimits[subvolume.id] != nil {
            changedQuotas.insert(subvolume.id)
        }
    }

    package func allocateRange() throws -> UInt32 {
        let own = InodeNumber.ranges(ofRank: store.rank)
        var reader = try store.value(of: RowKey.nextRange).map(ByteReader.init)
        let range = try reader?.readU32() ?? own.lowerBound
        guard own.contains(range) else {
            throw FileError(ENOSPC, "the file system has used all inode numbers")
        }
        try store.set(RowKey.nextRange, to: .encoding(capacity: 4) { $0.writeU32(range + 1) })
        return range
    }

    /// Allocates an inode number in the subvolume that contains `directory`.
    package func newNumber(in directory: InodeNumber) throws -> InodeNumber {
        var subvolume = try subvolume(of: directory), index = try usage(of: subvolume.id).nextIndex
        if index >= InodeNumber.indexes.upperBound {
            subvolume.ranges.append(try allocateRange())
            try put(subvolume)
            index = InodeNumber.indexes.lowerBound
        }
        try changeUsage(of: subvolume) { $0.nextIndex = index + 1 }
        return InodeNumber(range: subvolume.ranges.last ?? subvolume.id, index: index)
    }

    // MARK: Other ranks

    /// Hides a subvolume that migrates to another rank. Its rows no longer change.
    package func beginExport(_ subvolume: Subvolume) throws {
        try store.set(RowKey.exporting(subvolume.id), to: subvolume.json())
        try setRecord(of: subvolume.id, to: nil)
    }

    /// The record of a subvolume after `beginExport`.
    package func exportingSubvolume(_ id: UInt32) throws -> Subvolume? {
        try store.value(of: RowKey.exporting(id)).map(Subvolume.init(json:))
    }

    package func assignment(of number: InodeNumber) -> RankAssignment? {
        assignedRanges[number.range].flatMap { assignments[$0] }
    }

    package func setAssignment(of id: UInt32, to assignment: RankAssignment?) throws {
        try store.set(RowKey.assignment(id), to: assignment?.json())
        undo.append { [self, previous = assignments[id]] in updateCache(id, assignment: previous) }
        updateCache(id, assignment: assignment)
    }

    private func updateCache(_ id: UInt32, assignment: RankAssignment?) {
        for range in assignments[id]?.ranges ?? [] { assignedRanges[range] = nil }
        assignments[id] = assignment
        for range in assignment?.ranges ?? [] { assignedRanges[range] = id }
    }

    // MARK: Inodes and entries

    package func inode(_ number: InodeNumber, at generation: UInt64? = nil) throws -> Inode? {
        guard owners[number.range] != nil else { return nil }
        return try value(of: RowKey.inode(number), at: generation).map { try inode(number, in: $0) }
    }

    package func inode(_ number: InodeNumber, in value: Bytes) throws -> Inode {
        try decode(value, of: number, Inode.init(from:))
    }

    /// Reads an inode. Throws ESTALE if it does not exist.
    package func existingInode(_ number: InodeNumber, at generation: UInt64? = nil) throws -> Inode {
        guard let inode = try inode(number, at: generation) else {
            throw FileError(ESTALE, "inode \(number) does not exist")
        }
        return inode
    }

    package func entry(_ name: Bytes, in directory: InodeNumber, at generation: UInt64? = nil) throws -> DirectoryEntry?
    {
        try value(of: RowKey.entry(name, in: directory), at: generation).map { try entry(of: directory, in: $0) }
    }

    package func entry(of directory: InodeNumber, in value: Bytes) throws -> DirectoryEntry {
        try decode(value, of: directory, DirectoryEntry.init(from:))
    }

    package func isEmpty(_ directory: InodeNumber) throws -> Bool {
        let prefix = RowKey.entries(of: directory)
        return try store.rows(from: prefix, prefix: prefix, limit: 1).isEmpty
    }

    private func decode<Value>(
        _ value: Bytes, of number: InodeNumber, _ read: (inout ByteReader) throws(WireError) -> Value
    ) throws -> Value {
        var reader = ByteReader(value)
        do throws(WireError) {
            _ = try reader.readU64()
            return try read(&reader)
        } catch {
            let text = "a row of inode \(number) cannot be read"
            reportDamage(text)
            throw FileError(EIO, text)
        }
    }

    /// Stores or removes an inode, without a change of the usage.
    package func set(_ number: InodeNumber, to inode: Inode?) throws {
        try write(RowKey.inode(number), of: number, size: inode?.encodedSize) { inode?.encode(into: &$0) }
    }

    package func set(_ name: Bytes, in directory: InodeNumber, to entry: DirectoryEntry?) throws {
        try write(RowKey.entry(name, in: directory), of: directory, size: entry == nil ? nil : 9) {
            entry?.encode(into: &$0)
        }
    }

    package func create(_ number: InodeNumber, _ inode: Inode) throws {
        try set(number, to: inode)
        try changeUsage(of: try subvolume(of: number)) {
            ($0.files, $0.bytes) = ($0.files &+ 1, $0.bytes &+ inode.usedBytes)
        }
    }

    /// Changes an inode and increases its version. Also updates the subvolume's usage, and the queue of truncations and
    /// purges.
    @discardableResult
    package func update(_ number: InodeNumber, _ change: (inout Inode) throws -> Void) throws -> Inode {
        let previous = try existingInode(number)
        var inode = previous
        try change(&inode)
        inode.version = previous.version &+ 2
        try set(number, to: inode)
        let (before, after) = (previous.usageContribution, inode.usageContribution)
        if before != after {
            try changeUsage(of: try subvolume(of: number)) { usage in
                usage.files = usage.files &+ after.files &- before.files
                usage.bytes = usage.bytes &+ after.bytes &- before.bytes
            }
        }
        if inode.hasWork != previous.hasWork { try store.set(RowKey.work(number), to: inode.hasWork ? .empty : nil) }
        return inode
    }

    /// Sets a file's writers and its write limit. Snapshots do not need these, so no history row is written. This
    /// cannot fail for an inode that has just been read.
    package func setWriters(of number: InodeNumber, _ inode: inout Inode, to writers: [UInt64], maxSize: UInt64) throws
    {
        let key = RowKey.inode(number), generation = try store.value(of: key).map(Self.generation) ?? 0
        (inode.writers, inode.maxSize) = (writers, maxSize)
        let value = Bytes.encoding(capacity: 8 + inode.encodedSize) { w in
            w.writeU64(generation)
            inode.encode(into: &w)
        }
        try store.set(key, to: value)
    }

    /// The path components of an inode. Nil if it or an ancestor is unlinked. `generation` applies only inside the
    /// inode's subvolume.
    package func path(of number: InodeNumber, at generation: UInt64? = nil) throws -> [Bytes]? {
        var (names, current, generation) = ([Bytes](), number, generation)
        while current != .root {
            if current.index == 1 { generation = nil }
            guard let inode = try inode(current, at: generation), inode.parent != .none else { return nil }
            if current.index == 1, let above = subvolumes[current.range]?.path {
                return above.map { Bytes($0) } + names.reversed()
            }
            // Renames can exceed the depth limit, and corruption can create a cycle.
            guard names.count < 16 * FileLimits.depth else { throw FileError(ELOOP) }
            names.append(inode.name)
            current = inode.parent
        }
        return names.reversed()
    }

    /// The paths of a file's other links. See `path`.
    package func otherPaths(of inode: Inode, at generation: UInt64? = nil) throws -> [[Bytes]] {
        try inode.otherLinks.compactMap { link in try path(of: link.parent, at: generation).map { $0 + [link.name] } }
    }

    // MARK: History

    /// The generation in which a row of the tree was written.
    package static func generation(of value: Bytes) -> UInt64 {
        var reader = ByteReader(value)
        return (try? reader.readU64()) ?? 0
    }

    /// Writes a row, or removes it if `size` is nil. The first change after a snapshot saves the old value in a history
    /// row.
    private func write(_ key: Bytes, of number: InodeNumber, size: Int?, _ encode: (inout ByteWriter) -> Void) throws {
        let subvolume = try subvolume(of: number), newest = subvolume.newestGeneration
        if newest > 0, let previous = try store.value(of: key), Self.generation(of: previous) < newest {
            try store.set(RowKey.history(key, upTo: newest), to: previous)
        }
        let value = size.map { size in
            Bytes.encoding(capacity: 8 + size) { w in
                w.writeU64(subvolume.generation)
                encode(&w)
            }
        }
        try store.set(key, to: value)
    }

    private func value(of key: Bytes, at generation: UInt64?) throws -> Bytes? {
        let current = try store.value(of: key)
        guard let generation, current.map({ Self.generation(of: $0) >= generation }) ?? true else { return current }
        let start = RowKey.history(key, upTo: generation)
        let older = try store.rows(from: start, prefix: start[0..<start.count - 8], limit: 1).first?.value
        return older.flatMap { Self.generation(of: $0) < generation ? $0 : nil }
    }

    /// Reads one page of the rows with `prefix`, from `start` on. `next` is the start of the next page, or nil at the
    /// end. A page may be empty although more follow.
    package func page(from start: Bytes, prefix: Bytes, limit: Int, at generation: UInt64?) throws -> (
        rows: [KeyValue], next: Bytes?
    ) {
        let current = try store.rows(from: start, prefix: prefix, limit: limit)
        guard let generation else { return (current, current.last.map { Self.start(after: $0.key) }) }
        let history = try store.rows(
            from: RowKey.togglingHistory(start), prefix: RowKey.togglingHistory(prefix), limit: limit)
        var keys = Set(
            history.filter { RowKey.kind(ofHistory: $0.key) != nil }.map { RowKey.parts(ofHistory: $0.key).key })
        guard let bound = [current.last?.key, keys.max()].compactMap(\.self).min() else { return ([], nil) }
        keys.formUnion(current.map(\.key))
        let rows = try keys.filter { $0 <= bound }.sorted().compactMap { key in
            try value(of: key, at: generation).map { KeyValue(key, $0) }
        }
        return (rows, Self.start(after: bound))
    }

    /// A key that sorts after `key` and its history, but before the next row. This works because names contain no zero
    /// byte.
    package static func start(after key: Bytes) -> Bytes { Bytes(key.array + [1]) }
}

extension Inode {
    /// The inode's contribution to the usage of its subvolume.
    package var usageContribution: (files: UInt64, bytes: UInt64) { links == 0 ? (0, 0) : (1, usedBytes) }

    package var hasWork: Bool { links == 0 || needsTruncation }
}
