import KeyValueStore
import Storage
import Wire

/// The space that objects take, in format 8.
extension ObjectStore {
    /// Lets the store take format 8, as soon as format 6 is complete. It then counts its data, and packs it.
    public func enableSpaceCounts() { allocator.request(format: Superblock.newestVersion) }

    /// The count of a PG's objects or of its shards, with its share of gaps; nil until all data is counted.
    public func space(in range: ObjectRange) -> SpaceCount? { counter.count(in: range) }

    /// Like `space`, for all pools that have objects here. Shards have their `shardPool`.
    public var spaceByPool: [PoolID: SpaceCount]? { counter.countsByPool }

    /// The size of the metadata store's files.
    public var metadataBytes: Int { keys.storedBytes }

    /// Counts and indexes the next objects of an earlier format, at the rewriter's pace.
    func advanceCounting() {
        guard stopReason == nil, counter.isStepDue(committedLSN: journal.committedLSN), rewriter.admitOtherStep() else {
            return
        }
        do throws(StoreError) {
            _ = try startLoad(Load(.counting))
        } catch {
            stop(error)
        }
    }

    func runCountingStep(with load: Load) throws(StoreError) {
        guard let objects = try counter.nextStep(with: load) else { return }
        try logKeyChanges { (batch, writer: inout KeyBatchWriter) throws(StoreError) in
            try counter.count(objects, batch, &writer)
            for object in objects.joined() { index.add(object, &writer) }
        }
    }
}
