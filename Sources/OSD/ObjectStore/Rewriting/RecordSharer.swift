import KeyValueStore
import Storage
import Wire

/// Stores equal unit records of consecutive clones once, and removes the shared records that no version uses.
///
/// Only the stored form changes: each version still has its own record in memory, and its own references to the extents.
/// A shared record never changes. A version that changes a unit leaves its slot, and the object is examined again. The head
/// keeps all its records, so its reads and writes find them at once.
///
/// Only this type makes versions use slots. So versions that were created since the listing use none.
final class RecordSharer {
    /// What the owner must log. The versions have been changed in memory.
    struct Step {
        var versions: [CachedObject] = []
        var keys: [KeyChange] = []
        /// The change of the shared records.
        var count = SpaceCount()
        /// The versions' records that shared ones have replaced.
        var replacedRecords = 0
        fileprivate var bytes = 0
    }

    private let key: Bytes
    private let maxBytes: Int
    /// For each unit, the numbers of its shared records and their sizes.
    private var stored: [Int: [UInt16: Int]] = [:]
    /// The next unit; nil after the last.
    private var cursor: Int?

    /// A step logs at most `maxBytes`.
    init(_ head: ObjectID, versions: [ObjectID], maxBytes: Int, _ metadata: MetadataView<some KeyValueStore>)
        throws(StoreError)
    {
        (key, self.maxBytes) = (StoreKeys.object(head), maxBytes)
        let prefix = StoreKeys.sharedRecords(key)
        try metadata.forEach(from: prefix, to: StoreKeys.end(ofPrefix: prefix), removedSingly: true) {
            key, value throws(WireError) in
            let slot = try StoreKeys.decodeSharedRecord(key).slot
            stored[slot.index, default: [:]][slot.number] = key.count + value.count
            return true
        }
        cursor = stored.isEmpty && versions.count { $0.snap != .head } < 2 ? nil : 0
    }

    var isDone: Bool { cursor == nil }

    /// Examines the next units. The versions must be loaded, and in order.
    func nextStep(_ versions: [CachedObject]) -> Step {
        var step = Step()
        let clones = versions.filter { $0.id.snap != .head && $0.record?.size ?? 0 > StoreLimits.unitSize }
        let end = clones.reduce(stored.keys.max().map { $0 + 1 } ?? 0) { max($0, $1.unitCount) }
        var (index, records) = (cursor ?? end, 0)
        while index < end, records < RewriteLimits.recordsPerStep, step.bytes < maxBytes / 2 {
            for run in Self.equalRuns(at: index, of: clones) { share(index, among: run.users, run.record, &step) }
            // The next step goes on with this unit if too much is unused.
            guard removeUnusedRecords(at: index, of: versions, &step) else { break }
            records += versions.count
            index += 1
        }
        cursor = index < end ? index : nil
        return step
    }

    private static func equalRuns(at index: Int, of clones: [CachedObject]) -> [(
        record: UnitRecord, users: [CachedObject]
    )] {
        var runs: [(record: UnitRecord, users: [CachedObject])] = []
        for clone in clones {
            guard let record = clone.unit(index)?.reseeded(from: clone.number, index, to: RecordSlot.seed, index) else {
                continue
            }
            if runs.last?.record == record {
                runs[runs.count - 1].users.append(clone)
            } else {
                runs.append((record, [clone]))
            }
        }
        return runs.filter { $0.users.count > 1 }
    }

    private func share(_ index: Int, among users: [CachedObject], _ record: UnitRecord, _ step: inout Step) {
        var slot = users.lazy.compactMap { $0.record?.slot(ofUnit: index) }.first
        for user in users {
            let old = user.record?.slot(ofUnit: index)
            guard old == nil || old != slot else { continue }
            let isNew = !user.recordChanged
            let bytes = RewriteLimits.bytesPerRecord / 8 + (isNew ? user.recordBytes + 2 * user.unitCount : 0)
            guard step.bytes + bytes <= maxBytes else { continue }
            let used = slot ?? store(record, at: index, &step)
            slot = used
            step.bytes += bytes
            if isNew { step.versions.append(user) }
            user.record?.use(used)
            user.recordChanged = true
            guard old == nil else { continue }
            user.countChange.metadata -= Int64(record.storedBytes)
            step.keys.append(KeyChange(key: StoreKeys.unit(user.number, UInt32(index)), value: nil))
            step.replacedRecords += 1
        }
    }

    private func store(_ record: UnitRecord, at index: Int, _ step: inout Step) -> RecordSlot {
        guard let number = (1 ... .max as ClosedRange<UInt16>).first(where: { stored[index]?[$0] == nil }) else {
            preconditionFailure("unit \(index) has more shared records than an object has clones")
        }
        let slot = RecordSlot(index: index, number: number)
        let name = StoreKeys.sharedRecord(key, slot), value = Bytes.encoding { record.encode(into: &$0) }
        stored[index, default: [:]][number] = name.count + value.count
        step.keys.append(KeyChange(key: name, value: value))
        step.count.metadata += Int64(name.count + value.count)
        step.bytes += name.count + value.count + StoreLimits.keyOverhead
        return slot
    }

    /// Returns false if the step has no room for all removals.
    private func removeUnusedRecords(at index: Int, of versions: [CachedObject], _ step: inout Step) -> Bool {
        guard let all = stored[index] else { return true }
        let used = Set(versions.compactMap { $0.record?.slot(ofUnit: index)?.number })
        for (number, bytes) in all.sorted(by: <) where !used.contains(number) {
            guard step.bytes < maxBytes else { return false }
            stored[index]?[number] = nil
            step.keys.append(
                KeyChange(key: StoreKeys.sharedRecord(key, RecordSlot(index: index, number: number)), value: nil))
            step.count.metadata -= Int64(bytes)
            step.bytes += key.count + StoreLimits.keyOverhead
        }
        return true
    }
}
