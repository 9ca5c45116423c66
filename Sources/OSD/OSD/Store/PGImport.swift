import ObjectStore
import Storage
import StoreCheck
import Wire

/// Puts the PGs of a checked stream into a store.
struct PGImport {
    var owner: OfflineStoreDriver
    private var summary = TransferSummary()

    /// Attributes set by one transaction.
    private static let attributes = 64

    init(owner: OfflineStoreDriver) { self.owner = owner }

    mutating func run(_ stream: ExportStream.Reader, _ progress: (UInt64) -> Void) throws(StoreError) -> TransferSummary
    {
        var stream = stream
        var pg: PGID?
        var object: ObjectID?
        var shard: ShardID?
        var base: ObjectID?
        while true {
            let frame = try stream.next()
            switch frame {
            case .data, .zeros, .hole: break
            default: if let complete = shard.take() { try renameCompletedShard(complete) }
            }
            switch frame {
            case .base(let found): base = found
            case .group(let found): pg = found
            case .object(let named, let size, let attributes):
                shard = ShardID(stored: named)
                let id = shard.map(Self.partialName) ?? named
                object = id
                try initializeObject(id, size: size, from: base.take())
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
                try owner.submit(Transaction(cold: [.write(object, offset: offset, data: bytes)]))
                summary.dataBytes += UInt64(bytes.count)
            case .zeros(let range):
                guard let object else { throw Self.changed }
                let zeros = Bytes(repeating: 0, count: range.count)
                try owner.submit(Transaction([.write(object, offset: range.lowerBound, data: zeros)]))
                summary.dataBytes += UInt64(range.count)
            case .hole(let range):
                guard let object else { throw Self.changed }
                try owner.submit(Transaction([.zero(object, offset: range.lowerBound, length: UInt64(range.count))]))
            case .omap(let entries):
                guard let object else { throw Self.changed }
                try owner.submit(Transaction([.setOmap(object, entries: entries)]))
                summary.keys += UInt64(entries.count)
            case .keys(let entries):
                guard let found = pg else { throw Self.changed }
                try owner.submit(Transaction([.setPGKeys(found, entries: entries)]))
                summary.keys += UInt64(entries.count)
                summary.groups += 1
                pg = nil
            case .end:
                try owner.commitAndCheckpoint()
                return summary
            }
        }
    }

    /// Initializes the object as a clone of `base`, or as holes. This replaces any leftovers of an interrupted import.
    private mutating func initializeObject(_ object: ObjectID, size: UInt64, from base: ObjectID?) throws(StoreError) {
        var steps: [Transaction.Operation] = [.remove(object)]
        if let base {
            steps = [.clone(base, to: object), .clearOmap(object)]
            steps += try owner.store.attributes(base).map { .removeAttribute(object, name: $0.name) }
        }
        try owner.submit(Transaction(steps + [.truncate(object, size: size)]))
    }

    /// The temporary name of a shard during its import. Under its final name, a partly imported shard would look
    /// complete, and its missing part would read as zeros.
    private static func partialName(of shard: ShardID) -> ObjectID {
        ShardID(shard.object, shard.base, position: shard.position, isPartial: true).stored
    }

    /// Gives a complete shard its final name. An existing shard of that name is replaced, because it may be damaged.
    private mutating func renameCompletedShard(_ shard: ShardID) throws(StoreError) {
        let partial = Self.partialName(of: shard)
        try owner.submit(Transaction([.clone(partial, to: shard.stored), .remove(partial)]))
        summary.shards += 1
    }

    private static var changed: StoreError { StoreError(.foreign, "the export has changed while it was read") }
}
