import DequeModule
import Glibc
import KeyValueStore
import Storage
import Wire

/// Finds identical units that two versions of an object store separately, so that the owner can share them.
///
/// Checksums only choose the units to read. A unit is shared if all its bytes are equal, and both copies verify. Each
/// step is one internal transaction, and is planned anew after each load.
/// The queue is not stored, because the next deep scrub fills it again.
final class SnapshotDeduplicator<Device: BlockDevice, Keys: KeyValueStore> {
    private let geometry: StoreGeometry
    private let buffers: BufferPool
    private let workingSet: WorkingSet<Device, Keys>
    private var jobs = Deque<DeduplicationJob>()
    /// True while the first job waits for a load.
    private(set) var isLoading = false

    init(geometry: StoreGeometry, buffers: BufferPool, workingSet: WorkingSet<Device, Keys>) {
        (self.geometry, self.buffers, self.workingSet) = (geometry, buffers, workingSet)
    }

    var isIdle: Bool { jobs.isEmpty }

    /// Queues a comparison of the whole units within `ranges`, unless the queue is full.
    func scheduleComparison(_ version: ObjectID, older: ObjectID, in ranges: [Range<UInt64>]) {
        let size = UInt64(StoreLimits.unitSize)
        let units = ranges.map { range in
            let first = Int((range.lowerBound + size - 1) / size)
            return first..<max(first, Int(range.upperBound / size))
        }
        let job = DeduplicationJob(version: version, older: older, units: RangeSet(units))
        if !job.units.isEmpty, jobs.count < StoreLimits.maxDeduplicationJobs { jobs.append(job) }
    }

    /// The next step of the first job; nil if there is no job, or the load must complete first.
    func nextStep(with load: Load) throws(StoreError) -> DeduplicationStep? {
        defer { isLoading = load.outstanding > 0 }
        guard let job = jobs.first else { return nil }
        let loaded = (
            try workingSet.prefetchIfMissing(job.version, units: CachedObject.allUnits, load),
            try workingSet.prefetchIfMissing(job.older, units: CachedObject.allUnits, load)
        )
        guard let version = loaded.0, let older = loaded.1 else { return nil }
        let indices = job.units.ranges.flatMap { $0.clamped(to: 0..<version.unitCount) }
        let candidates = indices.filter { mayBeCopy($0, of: version, from: older) }
        let step = candidates.prefix(StoreLimits.unitsPerDeduplicationStep)
        for unit in step.flatMap({ [version.unit($0), older.unit($0)] }) {
            if let unit { _ = workingSet.prefetchIfMissing(blocks: unit.present, of: unit, load) }
        }
        guard load.outstanding == 0 else { return nil }
        let copies = step.filter { isIdenticalUnit($0, of: version, from: older) }
        return DeduplicationStep(
            version: version, older: older, copies: copies, next: candidates.dropFirst(step.count).first)
    }

    /// Records that the step was applied.
    func finish(_ step: DeduplicationStep) {
        if let next = step.next { jobs[0].units.remove(contentsOf: 0..<next) } else { jobs.removeFirst() }
    }

    // MARK: - Comparing

    private func checksum(of block: Int, in unit: UnitRecord, _ index: Int, of object: CachedObject) -> UInt32 {
        unit.checksums[block] ^ UnitRecord.seed(object: object.number, block: UnitRecord.blockNumber(index, block))
    }

    /// True if both versions have the same blocks of the unit, with the same checksums, but not at the same locations.
    private func mayBeCopy(_ index: Int, of version: CachedObject, from older: CachedObject) -> Bool {
        guard let unit = version.unit(index), let original = older.unit(index), unit.present == original.present,
            unit.blockMask(sharedWith: original) != unit.present
        else { return false }
        return (0..<StoreLimits.blocksPerUnit).allSatisfy { block in
            !unit.has(block)
                || checksum(of: block, in: unit, index, of: version)
                    == checksum(of: block, in: original, index, of: older)
        }
    }

    /// True if the loaded blocks of both versions verify, and have the same bytes.
    private func isIdenticalUnit(_ index: Int, of version: CachedObject, from older: CachedObject) -> Bool {
        guard let copy = content(of: index, in: version), let original = content(of: index, in: older) else {
            return false
        }
        defer { withExtendedLifetime((copy, original)) {} }
        return copy.count == original.count && memcmp(copy.base, original.base, copy.count) == 0
    }

    /// The present blocks of a unit; nil unless all are loaded and verify.
    private func content(of index: Int, in object: CachedObject) -> BlockBuffer? {
        guard let unit = object.unit(index) else { return nil }
        let buffer = BlockBuffer(count: unit.present.nonzeroBitCount * StoreLimits.blockSize, from: buffers)
        for (slot, block) in BlockMask.indices(unit.present).enumerated() {
            let seed = object.seed(of: block, inUnit: index)
            guard workingSet.copyFromMemory(block, of: unit, seed: seed, into: buffer.block(slot)) else { return nil }
        }
        return buffer
    }
}

struct DeduplicationJob {
    let version: ObjectID
    let older: ObjectID
    /// The indices of the units that are still to be compared.
    var units: RangeSet<Int>
}

struct DeduplicationStep {
    let version: CachedObject
    let older: CachedObject
    /// The indices of the units that are identical in both versions.
    let copies: [Int]
    /// The unit with which the next step begins; nil if this step is the last.
    let next: Int?
}
