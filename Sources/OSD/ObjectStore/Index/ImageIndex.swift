import KeyValueStore
import Storage
import Wire

/// Says which objects an image has, and which of them have changed since a snapshot, without reading other objects.
///
/// A transaction logs the `IndexEntry` of each head that it creates or removes, or whose sequence it changes. Existing
/// objects are indexed when they are first counted. A head whose sequence is below a snapshot serves that snapshot and
/// all later ones, so it has not changed since.
struct ImageIndex<Keys: KeyValueStore> {
    /// The most objects of a page. The PG may load the record of each.
    private static var pageLimit: Int { 1024 }
    /// With more sequences than this since a snapshot, a query examines all objects of the image instead.
    private static var sequenceLimit: Int { 64 }

    let metadata: MetadataView<Keys>
    let ledger: SpaceLedger

    // MARK: Changes

    /// Ends a transaction.
    @inline(__always)
    func putChanges(of objects: [CachedObject], _ writer: inout KeyBatchWriter) {
        for object in objects where object.mayChangeIndex { putChange(of: object, &writer) }
    }

    private func putChange(of object: CachedObject, _ writer: inout KeyBatchWriter) {
        let (old, new) = (object.takeFormerSequence(), object.record?.snapSequence)
        guard old != new, ledger.covers(object.id) else { return }
        let added = keys(of: object, sequence: new)
        for entry in keys(of: object, sequence: old) where !added.contains(where: { $0.key == entry.key }) {
            writer.remove(entry.key)
        }
        for entry in added { writer.put(entry.key, entry.value) }
    }

    /// Indexes an object of an earlier format.
    func add(_ object: CachedObject, _ writer: inout KeyBatchWriter) {
        for entry in keys(of: object, sequence: object.record?.snapSequence) { writer.put(entry.key, entry.value) }
    }

    /// The keys of an object that the index lacks, or has with another value.
    func missingKeys(of object: CachedObject) throws(StoreError) -> [KeyValue] {
        guard ledger.covers(object.id) else { return [] }
        var missing: [KeyValue] = []
        for entry in keys(of: object, sequence: object.record?.snapSequence)
        where try metadata.value(entry.key) != entry.value {
            missing.append(entry)
        }
        return missing
    }

    private func keys(of object: CachedObject, sequence: SnapID?) -> [KeyValue] {
        sequence.flatMap { IndexEntry(object.id, key: object.key, sequence: $0) }?.keys ?? []
    }

    // MARK: Queries

    /// Nil unless the index is complete, and all names with the prefix are in one family.
    func list(_ query: ObjectQuery) throws(StoreError) -> ObjectPage? {
        guard ledger.isComplete, query.limit > 0,
            let family = IndexEntry.family(ofPrefix: query.prefix, in: query.range.pool)
        else { return nil }
        let start = IndexEntry.start(of: family), longer = StoreKeys.end(ofPrefix: start[0..<start.count - 2])
        guard try firstKey(from: StoreKeys.end(ofPrefix: start), to: longer) == nil else { return nil }
        var query = query
        query.limit = min(query.limit, Self.pageLimit)
        guard query.changedSince != .none, let starts = try startsOfSequences(in: family, from: query.changedSince)
        else { return try page(under: start, of: family, query, upTo: query.range.lastReversedHash) }
        var merged = ObjectPage()
        for start in starts {
            let page = try page(under: start, of: family, query, upTo: merged.last?.reversedHash ?? .max)
            if let last = page.last, merged.last.map({ last < $0 }) != false {
                merged.last = last
                merged.objects.removeAll { $0 > last }
            }
            merged.include(page.objects, for: query)
        }
        return merged
    }

    /// What the keys of each sequence from `first` on begin with; nil if there are too many.
    private func startsOfSequences(in family: Bytes, from first: SnapID) throws(StoreError) -> [Bytes]? {
        let all = IndexEntry.startOfChanges(of: family)
        var (starts, lower) = ([Bytes](), Bytes(joining: [all, IndexEntry.encoded(first)]))
        while let key = try firstKey(from: lower, to: StoreKeys.end(ofPrefix: all)) {
            guard starts.count < Self.sequenceLimit, key.count > lower.count else { return nil }
            starts.append(key[0..<all.count + 8])
            lower = StoreKeys.end(ofPrefix: key[0..<all.count + 8])
        }
        return starts
    }

    /// Examines the entries whose keys are `start` and a position in the range, up to a reversed hash.
    private func page(under start: Bytes, of family: Bytes, _ query: ObjectQuery, upTo lastHash: UInt32)
        throws(StoreError) -> ObjectPage
    {
        func key(at hash: UInt32) -> Bytes {
            .encoding(capacity: start.count + 4) { writer in
                writer.writeRaw(start)
                writer.writeU32(hash.byteSwapped)
            }
        }
        let lower = key(at: max(query.range.firstReversedHash, query.after?.reversedHash ?? 0))
        let upper = StoreKeys.end(ofPrefix: key(at: min(query.range.lastReversedHash, lastHash)))
        var (page, examined) = (ObjectPage(), 0)
        guard lower < upper else { return page }
        try metadata.forEach(from: lower, to: upper, removedSingly: true) { key, value throws(WireError) in
            let object = try IndexEntry.object(at: key[start.count..<key.count], in: family)
            guard query.after.map({ object > $0 }) != false else { return true }
            let sequence = value.isEmpty ? query.changedSince : try IndexEntry.sequence(in: value)
            if sequence >= query.changedSince { page.objects.append(object) }
            examined += 1
            if examined == query.limit { page.last = object }
            return page.last == nil
        }
        return page
    }

    private func firstKey(from lower: Bytes, to upper: Bytes) throws(StoreError) -> Bytes? {
        var first: Bytes?
        try metadata.scan(from: lower, to: upper, removedSingly: true) { key, _ in
            first = key
            return false
        }
        return first
    }
}
