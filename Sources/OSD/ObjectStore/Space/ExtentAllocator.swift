import Glibc
import KeyValueStore
import Storage
import Wire

/// Allocates the extents of the data region, counts their references, and grows or shrinks the block file.
///
/// Every extent that it returns is physically allocated. It does not write to the journal: each transaction must end
/// with `putChangedReferences`, and the owner logs the keys of holes.
///
/// Format 6 stores all references in the unit map (`MapPage`). Format 5 has a key only for each shared extent, so
/// startup must read all unit records. These keys distinguish sharing from two objects that were wrongly given the same
/// extent.
final class ExtentAllocator<Device: BlockDevice, Keys: KeyValueStore> {
    private unowned let device: Device
    private let keys: Keys
    private let geometry: StoreGeometry
    private let metadata: MetadataView<Keys>

    private(set) var space: Space
    private(set) var conversion: FormatConversion
    private var refill = HoleRefill()
    /// The keys of the map that the current transaction has changed, and the shared extents that are in no page yet.
    private var changedKeys: [MapKey] = []
    private var changedSharedExtents: [UnitExtent] = []
    private(set) var backlog = MapBacklog()
    private var totals = CompressedTotals()
    /// While sparse units are being emptied, new pieces avoid the units with at most this many blocks in use.
    var avoidedBlocks: Int?
    /// The blocks that were allocated, minus those that were freed, since `takeAllocatedChange`.
    private var allocatedChange = 0
    private var punches: UInt64 = 0
    private var failedPunches: UInt64 = 0

    /// The allocator has no units until `loadExtents` is called.
    init(
        device: Device, keys: Keys, geometry: StoreGeometry, metadata: MetadataView<Keys>, space: Space,
        conversion: FormatConversion
    ) {
        self.device = device
        self.keys = keys
        (self.geometry, self.metadata, self.space, self.conversion) = (geometry, metadata, space, conversion)
    }

    func addCounters(to counters: inout StoreCounters) {
        counters.holes += punches
        counters.failedPunches += failedPunches
    }

    // MARK: - Allocation

    /// Takes up to `wanted` adjacent units, with one reference each; nil if no unit is free.
    func allocate(_ wanted: Int) -> (first: UInt32, count: Int)? {
        guard let (first, count) = space.allocate(wanted) else { return nil }
        for unit in first..<first + UInt32(count) { recordAllocation(UnitExtent(unit: unit)) }
        allocatedChange += count * StoreLimits.blocksPerUnit
        return (first, count)
    }

    /// Takes `count` blocks of a unit that small objects share; nil if no such unit has space.
    func allocatePart(_ count: Int) -> UnitExtent? {
        guard let found = space.allocatePart(count) else { return nil }
        recordAllocation(found)
        allocatedChange += count
        return found
    }

    /// Lets small objects share a unit that was just allocated, and takes `count` blocks of it.
    func subdivide(_ unit: UInt32, for count: Int) -> UnitExtent {
        allocatedChange += count - StoreLimits.blocksPerUnit
        return space.subdivide(unit, for: count)
    }

    @inline(__always)
    func takeAllocatedChange() -> Int { exchange(&allocatedChange, with: 0) }

    /// Queues the batch's freed extents and holes until the commit point covers the batch.
    @inline(__always)
    func recordCommit(_ batch: Batch) { space.recordCommit(batch) }

    /// Makes freed extents available again, oldest first. Returns false if it stopped at one that is being written
    /// back.
    @inline(__always)
    func releaseFreed(coveredBy commitPoint: UInt64, _ writeback: Writeback<Device>) -> Bool {
        while let extent = space.nextFreed(coveredBy: commitPoint) {
            guard !writeback.isWriting(to: extent) else { return false }
            space.releaseNextFreed()
        }
        return true
    }

    /// Whether a write to blocks `0 ..< needed` of the unit has to copy its other blocks to a new extent. With
    /// `isCloned`, the unit will be shared by then.
    func mustCopy(_ unit: UnitRecord, capacity needed: Int, isCloned: Bool = false) -> Bool {
        guard !unit.isPacked else { return false }
        guard unit.extent.isPart || !conversion.hasNewVersion else { return false }
        return needed > unit.extent.count || isCloned || space.units.isShared(unit.extent)
    }

    /// Whether the block, by its number in the file, belongs to an object.
    func isInUse(block: UInt64) -> Bool {
        let first = geometry.firstBlock(of: 0), perUnit = UInt64(StoreLimits.blocksPerUnit)
        guard block >= first, (block - first) / perUnit < UInt64(space.units.count) else { return false }
        let unit = UInt32((block - first) / perUnit)
        return space.units.isInUse(block: Int((block - first) % perUnit), of: unit)
    }

    /// Whether all these blocks of a unit can be written in place.
    func hasSpace(in unit: UnitRecord?, for blocks: UInt16) -> Bool {
        guard let unit else { return false }
        guard !unit.isPacked else { return blocksWithoutPlace(blocks, in: unit) == 0 }
        return blocks >> UInt16(unit.extent.count) == 0 && !space.units.isShared(unit.extent)
    }

    // MARK: - Pieces

    /// Allocates up to the given number of units, and grows the store if necessary.
    typealias UnitSource = (Int) throws(StoreError) -> (first: UInt32, count: Int)

    /// The sizes of each pool's compressed pieces and loose blocks, with their share of the gaps in divided units.
    var compressionUsage: [PoolID: CompressionUsage] { totals.usage(gapRatio: space.units.gapRatio) }
    var compressedTotals: [PoolID: CompressedTotals.Sizes] { totals.byPool }

    /// Writes the totals after a transaction that has changed these objects.
    func putChangedTotals(of objects: [CachedObject], _ writer: inout KeyBatchWriter) {
        for object in objects { totals.addCorrection(object.takeCorrectionChange(), of: object.id) }
        totals.putChanges(&writer)
    }

    /// Takes the parts for a compressed piece. They fill gaps first. `newUnits` is called at most once.
    func allocatePiece(_ layout: FrameLayout, for object: ObjectID, newUnits: UnitSource)
        throws(StoreError) -> CompressedPiece
    {
        var parts: [UnitExtent] = [], missing = layout.storedBlocks
        while missing > 0 {
            let isLast = parts.count == StoreLimits.maxPartsPerPiece - 1
            let part = try allocateLargestPart((isLast ? missing : 1)...missing, newUnits)
            recordAllocation(part)
            parts.append(part)
            missing -= Int(part.count)
        }
        let piece = CompressedPiece(pool: object.owningPool, layout: layout, parts: parts)
        totals.add(.compressed(piece))
        return piece
    }

    /// Takes places for these blocks of a unit, in order. They fill gaps first. `newUnits` is called at most once. With a
    /// pool, each block is a piece, and counts in the pool's `CompressedTotals`.
    func allocateLoose(_ blocks: UInt16, countedFor pool: PoolID?, newUnits: UnitSource) throws(StoreError) -> [Piece] {
        var pieces: [Piece] = [], left = blocks
        while left != 0 {
            let most = pool == nil ? min(left.nonzeroBitCount, StoreLimits.blocksPerUnit - 1) : 1
            let isLast = pieces.count >= StoreLimits.maxPartsPerPiece - 1
            let part = try allocateLargestPart((isLast ? most : 1)...most, newUnits)
            if part.count == 1 { space.markLoose(part) }
            recordAllocation(part)
            let piece = Piece.loose(part, blocks: BlockMask.prefix(Int(part.count), of: left), pool: pool)
            totals.add(piece)
            pieces.append(piece)
            left &= ~piece.capacity
        }
        return pieces
    }

    private func allocateLargestPart(_ counts: ClosedRange<Int>, _ newUnits: UnitSource)
        throws(StoreError) -> UnitExtent
    {
        precondition(hasFormat7, "a piece in format \(conversion.version)")
        for count in counts.reversed() {
            guard let part = space.allocatePart(count, avoiding: avoidedBlocks) else { continue }
            allocatedChange += count
            return part
        }
        return subdivide(try newUnits(1).first, for: counts.upperBound)
    }

    /// The piece of a packed unit in which the block can be written in place, if there is one.
    func ownPiece(for block: Int, of unit: UnitRecord) -> Piece? {
        for layer in unit.layers where layer.piece.compressed == nil && layer.piece.capacity & (1 << block) != 0 {
            if !space.units.isShared(layer.piece.firstExtent) { return layer.piece }
        }
        return nil
    }

    /// Those of the blocks of a packed unit for which a write would allocate loose blocks.
    func blocksWithoutPlace(_ blocks: UInt16, in unit: UnitRecord) -> UInt16 {
        BlockMask.indices(blocks).reduce(0) { ownPiece(for: $1, of: unit) == nil ? $0 | 1 << UInt16($1) : $0 }
    }

    /// The number of records that use a piece.
    func referenceCount(of piece: Piece) -> UInt32 { space.units.referenceCount(piece.firstExtent) }

    /// Whether one of these blocks is in a piece that another record uses too.
    func isShared(blocks: UInt16, of unit: UnitRecord) -> Bool {
        unit.pieces.contains { $0.blocks & blocks != 0 && referenceCount(of: $0.piece) > 1 }
    }

    // MARK: - References

    private func recordAllocation(_ extent: UnitExtent) {
        if conversion.isMapped(extent) { markMapChanged(at: extent) }
    }

    /// Adds a reference to an extent.
    func addReference(_ extent: UnitExtent) throws(StoreError) {
        try space.addReference(to: extent)
        if conversion.isMapped(extent) { markMapChanged(at: extent) } else { changedSharedExtents.append(extent) }
    }

    /// Drops a reference to an extent. Dropping the last one frees it.
    func release(_ extent: UnitExtent, _ batch: Batch) throws(StoreError) {
        if conversion.isMapped(extent) { markMapChanged(at: extent) }
        if try space.dropReference(to: extent) == 0 {
            batch.freed.append(extent)
            allocatedChange -= Int(extent.count)
        } else if !conversion.isMapped(extent) {
            changedSharedExtents.append(extent)
        }
    }

    /// Drops a reference to a piece.
    func release(_ piece: Piece, _ batch: Batch) throws(StoreError) {
        try piece.forEachExtent { extent throws(StoreError) in try release(extent, batch) }
        if referenceCount(of: piece) == 0 { totals.add(piece, times: -1) }
    }

    /// Drops the references that a unit record holds.
    func release(_ unit: UnitRecord, _ batch: Batch) throws(StoreError) {
        if !unit.isPacked { try release(unit.extent, batch) }
        for layer in unit.layers { try release(layer.piece, batch) }
    }

    /// The extent must still have a reference.
    private func markMapChanged(at extent: UnitExtent) {
        let isLoose = extent.count == 1 && space.units.looseMask(of: extent.unit) & extent.blocks != 0
        let key: MapKey = isLoose ? .looseBlocks(unit: extent.unit) : .page(MapPage.number(of: extent))
        if changedKeys.last != key { changedKeys.append(key) }
    }

    /// Writes the references that the transaction has changed.
    @inline(__always)
    func putChangedReferences(_ writer: inout KeyBatchWriter) {
        if !changedKeys.isEmpty || !changedSharedExtents.isEmpty { putReferences(&writer) }
    }

    private func putReferences(_ writer: inout KeyBatchWriter) {
        if changedKeys.count > 1 { changedKeys.sort() }
        let end = hasFormat7 ? writer.count + StoreLimits.mapBytesPerTransaction(journal: geometry.journalLength) : .max
        for (index, key) in changedKeys.enumerated() where index == 0 || changedKeys[index - 1] != key {
            if writer.count < end { put(key, &writer) } else { backlog.postpone(key, &writer) }
        }
        changedKeys.removeAll(keepingCapacity: true)
        guard !changedSharedExtents.isEmpty else { return }
        for extent in Set(changedSharedExtents).sorted(by: { ($0.unit, $0.first) < ($1.unit, $1.first) }) {
            let count = space.units.referenceCount(extent)
            if count > 1 {
                writer.put(key: { $0.writeRaw(StoreKeys.referenceCount(extent)) }, value: { $0.writeU32(count) })
            } else {
                writer.remove(StoreKeys.referenceCount(extent))
            }
        }
        changedSharedExtents.removeAll(keepingCapacity: true)
    }

    /// Writes the next keys of the backlog.
    func storeBacklog(_ batch: Batch, _ writer: inout KeyBatchWriter) {
        let end = writer.count + StoreLimits.mapBytesPerTransaction(journal: geometry.journalLength)
        while writer.count < end, let key = backlog.takeNext(&writer) { put(key, &writer) }
        backlog.lastLSN = batch.lsn
    }

    private func put(_ key: MapKey, _ writer: inout KeyBatchWriter) {
        switch key {
        case .page(let page): put(page: page, &writer)
        case .looseBlocks(let unit):
            guard space.units.looseMask(of: unit) != 0 else { return writer.remove(StoreKeys.looseBlocks(unit)) }
            writer.put(
                key: { StoreKeys.writeLooseBlocks(unit, into: &$0) },
                value: { space.units.encodeLooseBlocks(of: unit, into: &$0) })
        }
    }

    /// Writes a page of the map as it is now.
    private func put(page: UInt32, _ writer: inout KeyBatchWriter) {
        guard space.units.hasReferences(inPage: page) else { return writer.remove(StoreKeys.page(page)) }
        writer.put(key: { StoreKeys.writePage(page, into: &$0) }, value: { space.units.encode(page: page, into: &$0) })
    }

    // MARK: - Format conversion

    func allowConversion(_ isAllowed: Bool) { conversion.isAllowed = isAllowed }

    /// Lets the store take a later format, as soon as format 6 is complete.
    func request(format: UInt32) { conversion.wantedVersion = max(conversion.wantedVersion, format) }

    /// Whether records may be packed.
    var hasFormat7: Bool { conversion.hasReached(Superblock.packedVersion) }

    /// Whether the store counts its space, and may have several block files.
    var hasFormat8: Bool { conversion.hasReached(Superblock.newestVersion) }

    /// Records that both superblocks have reached this format version.
    func markWritten(version: UInt32) { conversion.markWritten(version: version) }

    var pageCount: UInt32 { UInt32((space.units.count + MapPage.units - 1) / MapPage.units) }

    /// Writes the next pages of the unit map, and the progress of the conversion.
    func storePages(atMost limit: Int, _ batch: Batch, _ writer: inout KeyBatchWriter) {
        let total = pageCount, most = StoreLimits.batchTarget(journal: geometry.journalLength) / 2
        var page = conversion.storedPages
        for _ in 0..<limit where page < total && writer.count < most {
            if space.units.hasReferences(inPage: page) { put(page: page, &writer) }
            page += 1
        }
        writer.put(StoreKeys.conversion, conversion.recordProgress(before: page, of: total, lsn: batch.lsn))
        guard conversion.isComplete else { return }
        let counts = Bytes([StoreKeys.referencesTag])
        writer.removeRange(counts, StoreKeys.end(ofPrefix: counts))
    }

    // MARK: - Growth

    /// Adds the units that a growth in progress has allocated so far.
    func addPreallocatedUnits() { space.extend(toDeviceSize: device.size) }

    /// Grows the device by one step, and waits for that. Returns false if it cannot grow.
    func growNow() -> Bool {
        guard let size = space.nextSize, space.failure == nil else { return false }
        do throws(DeviceError) {
            try device.growNow(to: size)
        } catch {
            return handleFailedGrowth(error.code) && growNow()
        }
        space.allocationSucceeded(ofHoles: false)
        addGrownUnits()
        return true
    }

    /// Adds free units up to the size of the device.
    private func addGrownUnits() {
        space.extend(toDeviceSize: device.size)
        refreshGrowthLimit()
    }

    /// Asks the device how much space is left. This is a system call, so it happens at growth, at checkpoints and once
    /// a second, but never for an operation.
    func refreshGrowthLimit() {
        // The metadata store's reserve has priority over data. It covers what journal replay writes to the metadata
        // store: at most the journal's contents.
        let wanted = UInt64(keys.holdReserve(Int(StoreLimits.replayReserveBytes(journal: geometry.journalLength))))
        // The file system may already have allocated these holes, although they still count as holes here.
        guard !refill.isActive else { return }
        space.apportionFileSystem(
            free: device.growable, wanted: wanted, elsewhere: device.metadataSpace, stores: device.shareFileSystem())
    }

    /// Grows the device before space runs out, so that no write waits for it.
    func preallocateIfDue() {
        guard space.isGrowthDue, !refill.isActive, space.failure?.isOfHoles != true, !beginFillingHoles() else {
            return
        }
        if space.failure == nil { _ = beginGrowth() }
    }

    private func beginGrowth() -> Bool {
        guard let size = space.beginGrowth() else { return false }
        device.grow(to: size, tag: IOTag(.grow, 0))
        return true
    }

    /// Repeats a failed allocation. The failure also ends if the file system no longer offers the space.
    func retryFailedGrowth() {
        guard let failure = space.failure, !space.isGrowing, !refill.isActive else { return }
        if !(failure.isOfHoles ? beginFillingHoles() : beginGrowth()) {
            space.allocationSucceeded(ofHoles: failure.isOfHoles)
        }
    }

    /// Returns true if the store can grow in a new file, because the last one has reached the size limit of files.
    private func handleFailedGrowth(_ code: Int32) -> Bool {
        if code == EFBIG, hasFormat8, device.beginNextFile() { return true }
        space.allocationFailed(code, ofHoles: false)
        return false
    }

    func completeGrowth(_ result: Int64) {
        space.endGrowth()
        addGrownUnits()
        if result >= 0 || handleFailedGrowth(Int32(-result)) { space.allocationSucceeded(ofHoles: false) }
    }

    // MARK: - Holes

    /// Chooses free space to return to the file system. The caller must log a key for each hole.
    func chooseHoles(keeping spare: UInt64) -> [UInt32] { space.chooseHoles(keeping: spare) }

    /// Punches some of the holes that the commit point covers.
    func punchHoles(coveredBy commitPoint: UInt64) {
        while let hole = space.takeNextHoleToPunch(coveredBy: commitPoint) {
            device.punch(
                at: geometry.holeOffset(of: hole), count: StoreLimits.holeSize, tag: IOTag(.punch, UInt64(hole)))
        }
    }

    func completePunch(of hole: UInt32, _ result: Int64) {
        space.markPunched(hole)
        if result < 0 { failedPunches += 1 } else { punches += 1 }
        // When space is short, the metadata store's reserve has priority.
        refreshGrowthLimit()
    }

    /// Starts to reallocate some holes as usable units. Returns false if there are no holes, or no space to fill any.
    private func beginFillingHoles() -> Bool {
        let holes = space.holesToFill
        for (hole, tag) in zip(holes, refill.beginRound(holes)) {
            device.fill(at: geometry.holeOffset(of: hole), count: StoreLimits.holeSize, tag: tag)
        }
        return !holes.isEmpty
    }

    /// Handles a device completion. Returns the holes that are free units again; the caller must remove their keys.
    func completeFill(_ tag: IOTag, _ result: Int64) -> [UInt32] {
        if result < 0 { space.allocationFailed(Int32(-result), ofHoles: true) }
        switch refill.recordCompletion(tag, hasFailed: result < 0) {
        case .wait: break
        case .flush(let tag): device.flush(tag: tag)
        case .reuse(let filled):
            space.releaseFilledHoles(filled)
            return filled
        }
        return []
    }

    /// Fills holes synchronously, and returns them. The caller must remove their keys.
    func fillHolesNow() throws(StoreError) -> [UInt32] {
        refill.abandon()
        var filled: [UInt32] = []
        for hole in space.holesToFill where space.failure?.isOfHoles != true {
            do throws(DeviceError) {
                try device.fillNow(at: geometry.holeOffset(of: hole), count: StoreLimits.holeSize)
            } catch {
                space.allocationFailed(error.code, ofHoles: true)
                break
            }
            filled.append(hole)
        }
        guard !filled.isEmpty else { return [] }
        do throws(DeviceError) {
            try device.flushNow()
        } catch {
            throw StoreError(.failed, "\(error)")
        }
        space.releaseFilledHoles(filled)
        return filled
    }

    // MARK: - Startup

    /// Finds the units in use. Call this before `loadHoles`.
    func loadExtents() throws(StoreError) {
        addGrownUnits()
        // A truncated file must be extended to its last hole, which may lie beyond all units in use.
        var highest = 0
        try metadata.forEach(StoreKeys.holeTag, removedSingly: true) { key, _ throws(WireError) in
            highest = max(highest, (Int(try StoreKeys.decodeNumber32(key)) + 1) * StoreLimits.unitsPerHole)
        }
        try restoreLength(units: highest)
        try findUsedExtents()
    }

    /// Extends a truncated file, so that it holds `units` units again.
    private func restoreLength(units: Int) throws(StoreError) {
        guard units > space.units.count else { return }
        try keys.recordTruncation(at: device.size)
        do throws(DeviceError) {
            try device.growNow(to: geometry.dataStart + UInt64(units * StoreLimits.unitSize))
        } catch {
            throw StoreError(.noSpace, "\(error)")
        }
        addGrownUnits()
    }

    /// Finds the extents that are in use.
    private func findUsedExtents() throws(StoreError) {
        // The file may have been truncated.
        var beyondEnd: [(extent: UnitExtent, references: UInt32)] = []
        // Shared extents that must have a key.
        var shared = 0
        func claim(_ extent: UnitExtent, _ references: UInt32) throws(WireError) {
            guard Int(extent.unit) < space.units.count else { return beyondEnd.append((extent, references)) }
            try space.claim(extent, references: references)
            if !conversion.isMapped(extent), space.units.referenceCount(extent) == 2 { shared += 1 }
        }
        var loose: [UnitExtent] = []
        let isStale = hasFormat7 ? try metadata.value(StoreKeys.staleMap) != nil : false
        if hasFormat7 {
            try metadata.forEach(StoreKeys.totalsTag) { key, value throws(WireError) in
                try totals.load(key: key, value: value)
            }
            try metadata.forEach(StoreKeys.looseTag, removedSingly: true) { key, value throws(WireError) in
                guard !isStale else { return backlog.add(.looseBlocks(unit: try StoreKeys.decodeNumber32(key))) }
                try MapPage.forEachExtent(key: key, value: value) { part, references throws(WireError) in
                    try claim(part, references)
                    loose.append(part)
                }
            }
        }
        if conversion.isComplete, !isStale {
            try metadata.forEach(StoreKeys.pageTag, removedSingly: true) { key, value throws(WireError) in
                try MapPage.forEachExtent(key: key, value: value, claim)
            }
        } else {
            try metadata.forEachUnit { unit, _, _ throws(WireError) in
                try unit.forEachExtent { extent throws(WireError) in try claim(extent, 1) }
            }
        }
        try restoreLength(units: beyondEnd.reduce(0) { max($0, Int($1.extent.unit) + 1) })
        for (extent, references) in beyondEnd {
            do throws(WireError) {
                guard Int(extent.unit) < space.units.count else {
                    throw WireError("unit \(extent) is past the end of the device")
                }
                try claim(extent, references)
            } catch {
                throw StoreError(.failed, "metadata store: \(error)")
            }
        }
        for part in loose { space.markLoose(part) }
        // The new pages also list the blocks that were loose.
        if isStale { for page in 0...pageCount { backlog.add(.page(page)) } }
        if !conversion.isComplete { try checkReferenceCountKeys(count: shared) }
    }

    /// Checks that exactly the extents with several references have a reference count key.
    private func checkReferenceCountKeys(count shared: Int) throws(StoreError) {
        let advice = "recreate this OSD from its peers"
        var counted = 0
        try metadata.forEach(StoreKeys.referencesTag) { key, value throws(WireError) in
            var reader = ByteReader(value)
            let extent = try StoreKeys.referencedExtent(key), count = try reader.readU32()
            guard !conversion.isMapped(extent) else { return }
            let found = space.units.referenceCount(extent)
            guard count > 1, found == count else {
                throw WireError("unit \(extent) has \(found) references, but \(count) were counted; \(advice)")
            }
            counted += 1
        }
        guard counted == shared else {
            throw StoreError(
                .failed, "metadata store: \(shared) units belong to several objects, \(counted) are shared; \(advice)")
        }
    }

    /// Finds the holes at open: none may be in use.
    func loadHoles() throws(StoreError) {
        var found: [UInt32] = []
        try metadata.forEach(StoreKeys.holeTag) { key, _ throws(WireError) in
            let hole = try StoreKeys.decodeNumber32(key)
            guard space.claim(hole: hole) else {
                throw WireError("a unit is in use at \(hole) MiB, where the file has a hole")
            }
            found.append(hole)
        }
        guard !found.isEmpty else { return }
        // The store may have stopped before it punched the last holes. If space is short, punch them now. Punching a
        // hole twice is harmless.
        refreshGrowthLimit()
        guard space.isMetadataShort else { return }
        for hole in found { try? device.punchNow(at: geometry.holeOffset(of: hole), count: StoreLimits.holeSize) }
        refreshGrowthLimit()
    }
}
