import Glibc
import KeyValueStore
import ObjectStore
import Storage
import StoreCheck
import Wire

/// The totals of an export or import.
public struct TransferSummary: Hashable, Sendable, Codable {
    /// Placement groups.
    public var groups: UInt64 = 0
    /// Objects, clones of snapshots included.
    public var objects: UInt64 = 0
    /// Bytes of objects' data, without holes.
    public var dataBytes: UInt64 = 0
    /// Omap keys and PG keys.
    public var keys: UInt64 = 0
    /// Shards of erasure-coded pools.
    public var shards: UInt64 = 0
}

extension StoreDirectory {
    /// Writes placement groups of the store, all or `only` one, as an `ExportStream`; `write` gets the bytes in order.
    /// Reads and verifies every block, and throws at the first checksum error, because a corrupt copy is useless.
    ///
    /// Replays the journal and changes nothing else. Throws `notFound` when the store has neither a copy nor shards
    /// of the PG.
    public func export(
        only: PGID?, progress: (UInt64) -> Void = { _ in }, to write: @escaping (Bytes) throws(StoreError) -> Void
    ) throws(StoreError) -> TransferSummary {
        let store = try openStore()
        let groups = try store.groups()
        let shards = try Self.shardRanges(of: only, in: store)
        if let only, !groups.contains(only), shards.isEmpty {
            throw StoreError(.notFound, "the store in \(path) has no group \(only)")
        }
        var export = PGExport(
            owner: TransferOwner(store: store), ownership: PGOwnership(groups),
            writer: try ExportStream.Writer(from: store.identity, hasShards: !shards.isEmpty, write))
        for range in shards { try export.write(shards: range) }
        for group in groups where only == nil || group == only { try export.write(group, progress) }
        return try export.finish()
    }

    /// The ranges that have shards of a PG, or of any PG. Only a copy records which objects its PG covers. Without one,
    /// the range is the widest that the PG's seed allows.
    private static func shardRanges(of group: PGID?, in store: DiskStore) throws(StoreError) -> [ObjectRange] {
        guard let group else {
            return try store.poolsWithShards().map { ObjectRange(pool: $0, seed: 0, bits: 0).shards }
        }
        let range = try store.recordedRange(of: group) ?? PGOwnership.range(of: group)
        return try store.list(range.shards, limit: 1).isEmpty ? [] : [range.shards]
    }

    /// Puts the PGs of an `ExportStream` into the store. `open` begins to read the stream, and is called twice:
    /// nothing is written before the whole stream was read and verified, and is known to fit.
    ///
    /// Throws when the stream is truncated, damaged, of a newer version or of another cluster. Also throws when the
    /// store already has one of its PGs, or another PG that covers some of its objects (`exists`), or not enough
    /// space. A PG appears in one step, with its last transaction. An import that was cut off leaves objects that
    /// belong to no PG; the next import of that PG replaces them. Each shard appears in one step, too.
    public func importGroups(
        progress: (UInt64) -> Void = { _ in },
        from open: () throws(StoreError) -> (Int) throws(StoreError) -> Bytes
    ) throws(StoreError) -> TransferSummary {
        // Check first that there is a store. Nothing in it may change, not even its journal, until the whole stream has
        // been read.
        let identity = try identity()
        var check = ImportCheck(identity: identity, path: path)
        try check.read(try ExportStream.Reader(try open()))
        let store = try openStore()
        try check.compare(with: store, path)
        var groupImport = PGImport(owner: TransferOwner(store: store))
        return try groupImport.run(try ExportStream.Reader(try open()), progress)
    }
}

extension DiskStore {
    /// The objects that a PG of the store covers; nil if it does not say.
    fileprivate func recordedRange(of group: PGID) throws(StoreError) -> ObjectRange? {
        guard let value = try groupValue(group, ObjectRange.groupKey) else { return nil }
        return try ImportCheck.range(of: group, value)
    }
}

/// Drives a store that has no other work, and waits for each of its requests.
struct TransferOwner {
    let store: DiskStore
    /// Transactions in flight at a time.
    private static let depth: UInt64 = 8
    private var submitted: UInt64 = 0
    private var committed: UInt64 = 0

    init(store: DiskStore) { self.store = store }

    private mutating func wait(_ body: (Completion) -> Void = { _ in }) throws(StoreError) {
        var failure: StoreError?
        func drain() {
            store.drainCompletions { completion in
                switch completion {
                case .committed: committed += 1
                case .failed(let error): failure = error
                case .read, .loaded: break
                }
                body(completion)
            }
        }
        var descriptor = pollfd(fd: store.eventDescriptor, events: Int16(POLLIN), revents: 0)
        if Glibc.poll(&descriptor, 1, 1000) == 1 {
            var value: UInt64 = 0
            _ = Glibc.read(store.eventDescriptor, &value, 8)
        }
        store.poll()
        drain()
        if let failure { throw failure }
    }

    mutating func submit(_ transaction: Transaction) throws(StoreError) {
        submitted += 1
        store.submit(transaction, token: submitted)
        store.endOfTurn()
        while submitted - committed > Self.depth { try wait() }
    }

    /// Waits until everything is durable and a checkpoint has covered it.
    mutating func finish() throws(StoreError) {
        while committed < submitted { try wait() }
        store.requestCheckpoint()
        store.endOfTurn()
        while store.isCheckpointing { try wait() }
    }

    mutating func read(_ object: ObjectID, _ offset: UInt64, _ length: Int) throws(StoreError) -> Bytes {
        var result: Result<Bytes, StoreError>?
        store.read(object, offset: offset, length: length, token: 0)
        store.endOfTurn()
        func keepResult(_ completion: Completion) {
            if case .read(_, let found) = completion { result = found }
        }
        store.drainCompletions(keepResult)
        while result == nil { try wait(keepResult) }
        switch result {
        case .success(let bytes): return bytes
        case .failure(let error): throw error
        case nil: preconditionFailure("a read of \(object) ended without a result")
        }
    }
}

/// Writes PGs into a stream.
struct PGExport {
    var owner: TransferOwner
    let ownership: PGOwnership
    var writer: ExportStream.Writer
    private var summary = TransferSummary()

    private static let listed = 1000
    /// Omap entries read at a time. Each may be a megabyte large.
    private static let omapEntries = 64
    private static let groupKeys = 1024

    init(owner: TransferOwner, ownership: PGOwnership, writer: ExportStream.Writer) {
        self.owner = owner
        self.ownership = ownership
        self.writer = writer
    }

    mutating func write(_ group: PGID, _ progress: (UInt64) -> Void) throws(StoreError) {
        try writer.append(.group(group))
        summary.groups += 1
        var after: ObjectID?
        while true {
            let found = try owner.store.list(PGOwnership.range(of: group), after: after, limit: Self.listed)
            for object in found where ownership.group(of: object) == group {
                try write(object)
                summary.objects += 1
                progress(summary.objects)
            }
            guard found.count == Self.listed, let last = found.last else { break }
            after = last
        }
        var keys: [KeyValue] = []
        while true {
            let from = keys.last.map { Bytes($0.key.array + [0]) } ?? .empty
            let found = try owner.store.groupKeys(group, from: from, limit: Self.groupKeys)
            keys += found
            if found.count < Self.groupKeys { break }
        }
        summary.keys += UInt64(keys.count)
        try writer.append(.keys(keys))
    }

    /// Writes the shards of a range, except those that are still being rebuilt.
    mutating func write(shards range: ObjectRange) throws(StoreError) {
        var after: ObjectID?
        repeat {
            let found = try owner.store.list(range, after: after, limit: Self.listed)
            for object in found where ShardID(stored: object)?.isPartial == false {
                try write(object)
                summary.shards += 1
            }
            after = found.count == Self.listed ? found.last : nil
        } while after != nil
    }

    mutating func finish() throws(StoreError) -> TransferSummary {
        try writer.append(.end(groups: summary.groups, objects: summary.objects + summary.shards))
        return summary
    }

    private mutating func write(_ object: ObjectID) throws(StoreError) {
        let size = try owner.store.stat(object) ?? 0
        try writer.append(.object(object, size: size, attributes: try owner.store.attributes(object)))
        var next: Bytes? = .empty
        while let from = next {
            let found = try owner.store.omap(object, from: from, limit: Self.omapEntries)
            next = found.count < Self.omapEntries ? nil : found.last.map { Bytes($0.key.array + [0]) }
            // Small entries share a frame, large ones get their own.
            var rest = found[...]
            while !rest.isEmpty {
                var bytes = 0
                let fitting = rest.prefix { entry in
                    bytes += entry.key.count + entry.value.count
                    return bytes <= ExportStream.omapBytes
                }
                let frame = fitting.isEmpty ? rest.prefix(1) : fitting
                try writer.append(.omap(Array(frame)))
                rest = rest.dropFirst(frame.count)
            }
            summary.keys += UInt64(found.count)
        }
        var offset: UInt64 = 0
        while offset < size {
            let piece = try owner.read(object, offset, ExportStream.dataBytes)
            try write(piece, at: offset)
            offset += UInt64(ExportStream.dataBytes)
        }
    }

    /// Writes the nonzero extents of a piece, in whole units.
    private mutating func write(_ piece: Bytes, at offset: UInt64) throws(StoreError) {
        var start = 0
        while start < piece.count {
            var end = start
            while end < piece.count, !Self.isZero(piece, end) { end = min(piece.count, end + StoreLimits.unitSize) }
            if end > start {
                try writer.append(.data(offset: offset + UInt64(start), piece[start..<end]))
                summary.dataBytes += UInt64(end - start)
            }
            start = end + StoreLimits.unitSize
        }
    }

    private static func isZero(_ bytes: Bytes, _ start: Int) -> Bool {
        bytes.withUnsafeBytes { all in
            all[start..<min(all.count, start + StoreLimits.unitSize)].allSatisfy { $0 == 0 }
        }
    }
}

/// Reads a whole stream without writing anything, to find out whether it is complete and what it needs.
struct ImportCheck {
    let identity: StoreIdentity
    let path: String
    private(set) var groups: [PGID] = []
    /// The object range of each PG.
    private var ranges: [ObjectRange] = []
    /// The disk space that the objects' data takes, in bytes.
    private(set) var space: UInt64 = 0
    private var objects: UInt64 = 0
    /// Bytes of the largest set of keys that goes into the store in one step.
    private var largestStep = 0

    init(identity: StoreIdentity, path: String) {
        self.identity = identity
        self.path = path
    }

    mutating func read(_ stream: ExportStream.Reader) throws(StoreError) {
        var stream = stream
        guard stream.cluster == identity.cluster else {
            throw StoreError(
                .otherCluster,
                "the export is of cluster \(stream.cluster), the store in \(path) belongs to \(identity.cluster)")
        }
        var group: PGID?
        var object: ObjectID?
        var lastUnit: UInt64?
        /// The size of the object, if it is small enough to share a unit.
        var small: UInt64?
        // The number of low hash bits that all objects of the PG share with its seed. This is at least what its range
        // requires.
        var sharedBits = 0
        while true {
            switch try stream.next() {
            case .group(let found):
                guard group == nil, !groups.contains(found) else { throw Self.outOfOrder("group \(found)") }
                (group, object) = (found, nil)
                groups.append(found)
                sharedBits = UInt32.bitWidth
            case .object(let found, let size, _):
                small = size <= UInt64(StoreLimits.maxSmallObjectBytes) ? size : nil
                object = found
                lastUnit = nil
                objects += 1
                if groups.isEmpty, let shard = ShardID(stored: found), !shard.isPartial, shard.stored == found {
                    continue
                }
                guard let group, PGOwnership.mayHold(group, found) else { throw Self.outOfOrder("object \(found)") }
                sharedBits = min(sharedBits, (found.hash ^ group.seed).trailingZeroBitCount)
            case .data(let offset, let bytes):
                guard object != nil, !bytes.isEmpty else { throw Self.outOfOrder("data") }
                let unitSize = UInt64(StoreLimits.unitSize)
                let first = offset / unitSize, last = (offset + UInt64(bytes.count) - 1) / unitSize
                if let small {
                    // Small objects of this size are packed into shared units. An object over half a unit takes a whole
                    // one.
                    let blocks = max(1, (small + UInt64(StoreLimits.blockSize) - 1) / UInt64(StoreLimits.blockSize))
                    space += lastUnit == nil ? unitSize / (UInt64(StoreLimits.blocksPerUnit) / blocks) : 0
                } else {
                    space += (last - first + (first == lastUnit ? 0 : 1)) * unitSize
                }
                lastUnit = last
            case .omap(let entries):
                guard object != nil, group != nil else { throw Self.outOfOrder("omap keys") }
                measure(entries)
            case .keys(let entries):
                guard let found = group else { throw Self.outOfOrder("keys") }
                measure(entries)
                // Exports by earlier versions do not contain the range. The PG covers at least what its objects
                // need.
                let said = entries.first { $0.key == ObjectRange.groupKey }
                ranges.append(
                    try said.map { entry throws(StoreError) in try Self.range(of: found, entry.value) }
                        ?? ObjectRange(pool: found.pool, seed: found.seed, bits: sharedBits))
                group = nil
                object = nil
            case .end(let countedGroups, let countedObjects):
                guard group == nil, countedGroups == UInt64(groups.count), countedObjects == objects else {
                    throw Self.outOfOrder("the end")
                }
                return
            }
        }
    }

    private mutating func measure(_ entries: [KeyValue]) {
        // Each key also takes space for its length fields and the store's key prefix.
        largestStep = max(largestStep, entries.reduce(0) { $0 + $1.key.count + $1.value.count + 32 })
    }

    private static func outOfOrder(_ what: String) -> StoreError {
        StoreError(.foreign, "the export is invalid: \(what) is out of order")
    }

    fileprivate static func range(of group: PGID, _ value: Bytes) throws(StoreError) -> ObjectRange {
        do throws(WireError) {
            return try ObjectRange(of: group, decoding: value)
        } catch {
            throw StoreError(.foreign, "\(error)")
        }
    }

    /// Throws when a PG of the store covers objects of a PG to be imported, because the two PGs date from different
    /// values of `pg_num`. These objects would be overwritten. And at the epoch of that change, the OSD would split or
    /// merge the older PG once more, on top of the newer one. A PG that an earlier version has stored does not record
    /// what it covers, and may cover everything that its seed allows.
    private func compareRanges(with store: DiskStore, _ present: [PGID], _ path: String) throws(StoreError) {
        for other in present {
            let said = try store.recordedRange(of: other)
            let covered = said ?? PGOwnership.range(of: other)
            guard let index = ranges.firstIndex(where: { $0.overlaps(covered) }) else { continue }
            let reason =
                said == nil
                ? "which may cover objects of PG \(groups[index]) of the export: start its OSD once, to find out"
                : "which covers objects of PG \(groups[index]) of the export: pg_num was changed between the two"
            throw StoreError(.exists, "the store in \(path) has group \(other), \(reason)")
        }
    }

    /// Throws when the store cannot take the PGs.
    func compare(with store: DiskStore, _ path: String) throws(StoreError) {
        let present = try store.groups()
        if let group = groups.first(where: { present.contains($0) }) {
            throw StoreError(.exists, "the store in \(path) has group \(group) already")
        }
        try compareRanges(with: store, present, path)
        let limit = StoreLimits.largestTransaction(journal: store.journalLength)
        guard largestStep < limit else {
            throw StoreError(
                .noSpace,
                "the export has \(largestStep >> 20) MiB of keys that belong together, the journal of the store in \(path) "
                    + "takes \(limit >> 20) MiB in one step: format it with a larger one")
        }
        let usage = store.usage
        let needed = space
        guard Double(usage.used + needed) <= Double(usage.total) * StoreLimits.recoveryRatio else {
            throw StoreError(
                .noSpace,
                "the export needs \(needed >> 20) MiB, the store in \(path) has \(usage.available >> 20) MiB left")
        }
    }
}

/// Puts the PGs of a checked stream into a store.
struct PGImport {
    var owner: TransferOwner
    private var summary = TransferSummary()

    /// Attributes set by one transaction.
    private static let attributes = 64

    init(owner: TransferOwner) { self.owner = owner }

    mutating func run(_ stream: ExportStream.Reader, _ progress: (UInt64) -> Void) throws(StoreError) -> TransferSummary
    {
        var stream = stream
        var group: PGID?
        var object: ObjectID?
        var shard: ShardID?
        while true {
            let frame = try stream.next()
            if case .data = frame {} else if let complete = shard.take() { try publish(complete) }
            switch frame {
            case .group(let found): group = found
            case .object(let named, let size, let attributes):
                shard = ShardID(stored: named)
                let id = shard.map(Self.partialName) ?? named
                object = id
                // Removes what an interrupted import has left.
                try owner.submit(Transaction([.remove(id), .truncate(id, size: size)]))
                var rest = attributes[...]
                while !rest.isEmpty {
                    try owner.submit(
                        Transaction(
                            rest.prefix(Self.attributes).map { .setAttribute(id, name: $0.name, value: $0.value) }))
                    rest = rest.dropFirst(Self.attributes)
                }
                guard shard == nil else { continue }
                summary.objects += 1
                progress(summary.objects)
            case .data(let offset, let bytes):
                guard let object else { throw Self.changed }
                try owner.submit(Transaction([.write(object, offset: offset, data: bytes)]))
                summary.dataBytes += UInt64(bytes.count)
            case .omap(let entries):
                guard let object else { throw Self.changed }
                try owner.submit(Transaction([.setOmap(object, entries: entries)]))
                summary.keys += UInt64(entries.count)
            case .keys(let entries):
                guard let found = group else { throw Self.changed }
                try owner.submit(Transaction([.setGroupKeys(found, entries: entries)]))
                summary.keys += UInt64(entries.count)
                summary.groups += 1
                group = nil
            case .end:
                try owner.finish()
                return summary
            }
        }
    }

    /// A shard is written under a temporary name: the missing part of a shard that was cut off would read as zeros.
    private static func partialName(of shard: ShardID) -> ObjectID {
        ShardID(shard.object, shard.base, position: shard.position, isPartial: true).stored
    }

    /// Gives a complete shard its name. One that the store has already is replaced, because it may be damaged.
    private mutating func publish(_ shard: ShardID) throws(StoreError) {
        let partial = Self.partialName(of: shard)
        try owner.submit(Transaction([.clone(partial, to: shard.stored), .remove(partial)]))
        summary.shards += 1
    }

    private static var changed: StoreError { StoreError(.foreign, "the export has changed while it was read") }
}
