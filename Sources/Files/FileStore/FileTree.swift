import FileFormat
import Glibc
import Reports
import Storage
import Wire

/// The inodes, directories and subvolumes in the rows of a `RowStore`, now and at snapshots.
///
/// All methods may throw `RowsNotLoaded`. A `generation` of nil stands for the present.
package final class FileTree {
    package let store: RowStore
    /// The decoded records, by their ids.
    package private(set) var subvolumes: [UInt32: Subvolume] = [:]
    /// The subvolume of each range.
    private var owners: [UInt32: UInt32] = [:]
    /// At rank 0, the subvolumes of other ranks by their ids, and the id for each of their ranges.
    package private(set) var placements: [UInt32: Placement] = [:]
    private var placedRanges: [UInt32: UInt32] = [:]
    /// Restores the decoded records that the current transaction has changed.
    private var undo: [() -> Void] = []
    /// The subvolumes with a quota whose usage has changed. The server empties this.
    package var changedQuotas: Set<UInt32> = []
    /// For each subvolume in a group with a quota: the size to which it may grow. See `updateGroupLimits`.
    var groupLimits: [UInt32: UInt64] = [:]
    /// Receives a description of each row that cannot be read.
    package var reportDamage: (String) -> Void = { _ in }

    package init(_ store: RowStore) { self.store = store }

    /// Decodes the records of the subvolumes. Call it once, after the store has opened.
    package func load() throws {
        for row in try store.rows(from: RowKey.subvolumes, prefix: RowKey.subvolumes, limit: .max) {
            let subvolume = try Subvolume(json: row.value)
            remember(subvolume.id, subvolume)
        }
        for row in try store.rows(from: RowKey.placements, prefix: RowKey.placements, limit: .max) {
            let placement = try Placement(json: row.value)
            remember(placement.id, placement: placement)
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

    /// Throws ESTALE if there is none.
    package func subvolume(of number: InodeNumber) throws -> Subvolume {
        guard let id = owners[number.range], let subvolume = subvolumes[id] else { throw FileError(ESTALE) }
        return subvolume
    }

    /// The subvolumes with a name. After a restore in place, the retained ones follow the present one.
    package func subvolumes(named name: Name, in group: Name) -> [Subvolume] {
        subvolumes.values.filter { $0.name == name && $0.group == group && $0.state != .removing }
            .sorted { $0.id > $1.id }
    }

    /// The same for other ranks.
    package func placements(named name: Name, in group: Name) -> [Placement] {
        placements.values.filter { $0.name == name && $0.group == group && $0.state != .removing }
            .sorted { $0.id > $1.id }
    }

    /// The oldest first, with those from before a restore in place.
    package func snapshotNames(of subvolume: Subvolume) -> [Name] {
        subvolumes(named: subvolume.name, in: subvolume.group).reversed().flatMap { $0.snapshots.map(\.name) }
    }

    package func pendingClones(of snapshot: Subvolume.Snapshot, in subvolume: Subvolume) -> [Subvolume] {
        let source = Subvolume.Source(subvolume: subvolume.id, snap: snapshot.id)
        return subvolumes.values.filter { $0.state == .cloning && $0.source == source }.sorted { $0.id < $1.id }
    }

    package func subvolumeID(of number: InodeNumber) -> UInt32? { owners[number.range] }

    private func remember(_ id: UInt32, _ subvolume: Subvolume?) {
        for range in subvolumes[id]?.ranges ?? [] { owners[range] = nil }
        subvolumes[id] = subvolume
        for range in subvolume?.ranges ?? [] { owners[range] = id }
    }

    private func setRecord(of id: UInt32, to subvolume: Subvolume?) throws {
        try store.set(RowKey.subvolume(id), to: subvolume?.json())
        undo.append { [self, former = subvolumes[id]] in remember(id, former) }
        remember(id, subvolume)
    }

    package func put(_ subvolume: Subvolume) throws { try setRecord(of: subvolume.id, to: subvolume) }

    /// Changes the record of a subvolume that may be gone.
    package func update(subvolume id: UInt32, _ change: (inout Subvolume) throws -> Void) throws {
        guard var subvolume = subvolumes[id] else { throw FileError(ENOENT, "the subvolume was removed") }
        try change(&subvolume)
        try put(subvolume)
    }

    /// Removes the record of a subvolume whose rows are gone.
    package func remove(subvolume id: UInt32) throws {
        for key in [RowKey.leaving(id), RowKey.usage(id)] { try store.set(key, to: nil) }
        try setRecord(of: id, to: nil)
    }

    package func usage(of id: UInt32) throws -> Usage {
        try store.value(of: RowKey.usage(id)).map(Usage.init(decoding:)) ?? Usage()
    }

    package func changeUsage(of subvolume: Subvolume, _ change: (inout Usage) -> Void) throws {
        var usage = try usage(of: subvolume.id)
        change(&usage)
        try store.set(RowKey.usage(subvolume.id), to: usage.encoded)
        if subvolume.quotaBytes > 0 || subvolume.quotaFiles > 0 || groupLimits[subvolume.id] != nil { changedQuotas.insert(subvolume.id) }
    }

    package func newRange() throws -> UInt32 {
        let own = InodeNumber.ranges(ofRank: store.rank)
        var reader = try store.value(of: RowKey.nextRange).map(ByteReader.init)
        let range = try reader?.readU32() ?? own.lowerBound
        guard own.contains(range) else {
            throw FileError(ENOSPC, "the file system has used all inode numbers")
        }
        try store.set(RowKey.nextRange, to: .encoding(capacity: 4) { $0.writeU32(range + 1) })
        return range
    }

    /// A free inode number in the subvolume of a directory.
    package func newNumber(in directory: InodeNumber) throws -> InodeNumber {
        var subvolume = try subvolume(of: directory), index = try usage(of: subvolume.id).nextIndex
        if index >= InodeNumber.indexes.upperBound {
            subvolume.ranges.append(try newRange())
            try put(subvolume)
            index = InodeNumber.indexes.lowerBound
        }
        try changeUsage(of: subvolume) { $0.nextIndex = index + 1 }
        return InodeNumber(range: subvolume.ranges.last ?? subvolume.id, index: index)
    }

    // MARK: Other ranks

    /// Hides a subvolume that moves to another rank. Its rows no longer change.
    package func setAside(_ subvolume: Subvolume) throws {
        try store.set(RowKey.leaving(subvolume.id), to: subvolume.json())
        try setRecord(of: subvolume.id, to: nil)
    }

    /// The record of a subvolume that was set aside.
    package func leaving(_ id: UInt32) throws -> Subvolume? {
        try store.value(of: RowKey.leaving(id)).map(Subvolume.init(json:))
    }

    package func placement(of number: InodeNumber) -> Placement? {
        placedRanges[number.range].flatMap { placements[$0] }
    }

    package func setPlacement(of id: UInt32, to placement: Placement?) throws {
        try store.set(RowKey.placement(id), to: placement?.json())
        undo.append { [self, former = placements[id]] in remember(id, placement: former) }
        remember(id, placement: placement)
    }

    private func remember(_ id: UInt32, placement: Placement?) {
        for range in placements[id]?.ranges ?? [] { placedRanges[range] = nil }
        placements[id] = placement
        for range in placement?.ranges ?? [] { placedRanges[range] = id }
    }

    // MARK: Inodes and entries

    package func inode(_ number: InodeNumber, at generation: UInt64? = nil) throws -> Inode? {
        guard owners[number.range] != nil else { return nil }
        return try value(of: RowKey.inode(number), at: generation).map { try inode(number, in: $0) }
    }

    package func inode(_ number: InodeNumber, in value: Bytes) throws -> Inode {
        try decode(value, of: number, Inode.init(from:))
    }

    /// Throws ESTALE if there is none.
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

    /// Changes an inode, raises its version, and keeps the usage and the list of work in step with it.
    @discardableResult
    package func update(_ number: InodeNumber, _ change: (inout Inode) throws -> Void) throws -> Inode {
        let former = try existingInode(number)
        var inode = former
        try change(&inode)
        inode.version = former.version &+ 2
        try set(number, to: inode)
        let (before, after) = (former.share, inode.share)
        if before != after {
            try changeUsage(of: try subvolume(of: number)) { usage in
                usage.files = usage.files &+ after.files &- before.files
                usage.bytes = usage.bytes &+ after.bytes &- before.bytes
            }
        }
        if inode.hasWork != former.hasWork { try store.set(RowKey.work(number), to: inode.hasWork ? .empty : nil) }
        return inode
    }

    /// Changes who may write to a file, and how far. Snapshots do not need that, so this touches no other row. It cannot
    /// fail for an inode that has just been read.
    package func setWriters(of number: InodeNumber, _ inode: inout Inode, to writers: [UInt64], reach: UInt64) throws {
        let key = RowKey.inode(number), generation = try store.value(of: key).map(Self.generation) ?? 0
        (inode.writers, inode.reach) = (writers, reach)
        let value = Bytes.encoding(capacity: 8 + inode.encodedSize) { w in
            w.writeU64(generation)
            inode.encode(into: &w)
        }
        try store.set(key, to: value)
    }

    /// The names from the root down to an inode. Nil if the inode or a directory above it has no known name.
    /// `generation` applies only within its subvolume.
    package func path(of number: InodeNumber, at generation: UInt64? = nil) throws -> [Bytes]? {
        var (names, current, generation) = ([Bytes](), number, generation)
        while current != .root {
            if current.index == 1 { generation = nil }
            guard let inode = try inode(current, at: generation), inode.parent != .none else { return nil }
            if current.index == 1, let above = subvolumes[current.range]?.path {
                return above.map { Bytes($0) } + names.reversed()
            }
            // Renames can exceed the limit of the depth, and damage can close a cycle.
            guard names.count < 16 * FileLimits.depth else { throw FileError(ELOOP) }
            names.append(inode.name)
            current = inode.parent
        }
        return names.reversed()
    }

    // MARK: History

    /// The generation in which a row of the tree was written.
    package static func generation(of value: Bytes) -> UInt64 {
        var reader = ByteReader(value)
        return (try? reader.readU64()) ?? 0
    }

    /// Writes a row, or removes it if there is no size. The first change after a snapshot copies the row to the history.
    private func write(_ key: Bytes, of number: InodeNumber, size: Int?, _ encode: (inout ByteWriter) -> Void) throws {
        let subvolume = try subvolume(of: number), newest = subvolume.newestGeneration
        if newest > 0, let former = try store.value(of: key), Self.generation(of: former) < newest {
            try store.set(RowKey.history(key, upTo: newest), to: former)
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

    /// Some of the rows from `start` on that begin with `prefix`, as a snapshot sees them. `next` is where to go on, or
    /// nil at the end. A page may be empty although more follow.
    package func page(from start: Bytes, prefix: Bytes, limit: Int, at generation: UInt64?) throws -> (
        rows: [KeyValue], next: Bytes?
    ) {
        let current = try store.rows(from: start, prefix: prefix, limit: limit)
        guard let generation else { return (current, current.last.map { Self.start(after: $0.key) }) }
        let history = try store.rows(from: RowKey.inHistory(start), prefix: RowKey.inHistory(prefix), limit: limit)
        var keys = Set(
            history.filter { RowKey.kind(ofHistory: $0.key) != nil }.map { RowKey.parts(ofHistory: $0.key).key })
        guard let bound = [current.last?.key, keys.max()].compactMap(\.self).min() else { return ([], nil) }
        keys.formUnion(current.map(\.key))
        let rows = try keys.filter { $0 <= bound }.sorted().compactMap { key in
            try value(of: key, at: generation).map { KeyValue(key, $0) }
        }
        return (rows, Self.start(after: bound))
    }

    /// A start that sorts after a key and all its history, and before the next key. Names contain no zero byte.
    package static func start(after key: Bytes) -> Bytes { Bytes(key.array + [1]) }
}

extension Inode {
    /// What it adds to the usage of its subvolume.
    package var share: (files: UInt64, bytes: UInt64) { links == 0 ? (0, 0) : (1, usedBytes) }

    package var hasWork: Bool { links == 0 || needsCut }
}
