import Wire

/// Why the store cannot get the space that its file system offers.
struct GrowthFailure {
    let errno: Int32
    /// True if not even holes can be filled.
    let isOfHoles: Bool
    /// False after a single attempt, which may only have lost a race for the last free space.
    let isRepeated: Bool
}

/// The space of the data region: which units are in use, how the region grows and shrinks, and how full it may get.
///
/// Accessors on the write path are inlined, because a call would copy the whole struct.
struct Space {
    private(set) var units = Units()
    /// Extents freed by committed batches. They can be used again when the commit point allows it.
    private var pendingFree = Queue<(lsn: UInt64, extent: UnitExtent)>()
    private var holes = Holes()

    /// Where the data region begins in the file.
    private let dataStart: UInt64
    /// The store's configured capacity for data, in bytes.
    private let capacity: UInt64
    /// Bytes by which the region grows at a time.
    private let growth: UInt64
    private(set) var isGrowing = false
    /// Set from a failed allocation until one succeeds. Meanwhile the space that the file system offers does not count.
    private(set) var failure: GrowthFailure?
    /// The free units when the last search for holes found none.
    private var freeWithoutHoles = 0

    /// Bytes of the file system that data may still take.
    private var growable: UInt64 = 0
    /// How many bytes the file system lacks for the metadata store to continue.
    private var missingForMetadata: UInt64 = 0
    /// Whether clients may take no more space, as of the last check of the file system.
    private(set) var isFull = false

    /// Starts with no allocation units; `extend` adds the device's units.
    init(_ superblock: Superblock, growth: UInt64) {
        dataStart = superblock.dataStart
        capacity = superblock.capacity == 0 ? .max : superblock.capacity
        self.growth = growth
    }

    // MARK: How full it is

    /// Bytes of the free units.
    @inline(__always)
    var freeBytes: UInt64 { UInt64(units.free * StoreLimits.unitSize) }

    /// Whether the file system has too little left for the metadata store.
    @inline(__always)
    var isMetadataShort: Bool { missingForMetadata > 0 }

    /// Bytes of the data region, with the holes in it.
    @inline(__always)
    private var regionBytes: UInt64 { UInt64(units.count) * UInt64(StoreLimits.unitSize) }

    /// Bytes of the file that are holes, or about to be.
    @inline(__always)
    private var holeBytes: UInt64 { UInt64(holes.count * StoreLimits.holeSize) }

    /// Bytes of the data region that are physically allocated.
    @inline(__always)
    private var allocatedBytes: UInt64 { regionBytes - holeBytes }

    /// Bytes the data region could still gain, in its holes and at its end.
    @inline(__always)
    private var remainingGrowth: UInt64 {
        let byCapacity = capacity > allocatedBytes ? capacity - allocatedBytes : 0
        return min(byCapacity, growable) / UInt64(StoreLimits.unitSize) * UInt64(StoreLimits.unitSize)
    }

    /// The part of `remainingGrowth` that can be relied on. If the file cannot grow, its holes may still be filled.
    @inline(__always)
    private var offeredGrowth: UInt64 {
        guard let failure else { return remainingGrowth }
        return failure.isOfHoles ? 0 : min(remainingGrowth, holeBytes)
    }

    @inline(__always)
    var usage: StoreUsage {
        let unitSize = UInt64(StoreLimits.unitSize)
        let used = UInt64(units.used) * unitSize - holeBytes
        let total = min(capacity, allocatedBytes + offeredGrowth)
        return StoreUsage(
            total: total, used: used, available: total > used ? total - used : 0, allocated: allocatedBytes)
    }

    @inline(__always)
    var fullness: StoreFullness {
        let usage = usage
        if isMetadataShort || usage.used >= Self.limit(for: .client, of: usage.total) { return .full }
        let share = Double(usage.used) / Double(max(1, usage.total))
        if share >= StoreLimits.backfillfullRatio { return .backfillfull }
        return share >= StoreLimits.nearfullRatio ? .nearfull : .ok
    }

    /// The number of used bytes up to which a space class may fill the store. Clients and recovery leave a share of it
    /// free, and at least enough for the requests that are in flight when an OSD is found full.
    private static func limit(for space: SpaceClass, of total: UInt64) -> UInt64 {
        let reserve = min(total / StoreLimits.clientReserveDivisor, StoreLimits.largestClientReserve)
        switch space {
        case .client: return total - max(reserve, UInt64(Double(total) * (1 - StoreLimits.fullRatio)))
        case .recovery: return total - max(reserve / 2, UInt64(Double(total) * (1 - StoreLimits.recoveryRatio)))
        case .essential: return total
        }
    }

    /// Whether a class may use `needed` more bytes. The region may have to grow for them.
    @inline(__always)
    func isWithinLimit(_ needed: UInt64, as space: SpaceClass) -> Bool {
        let usage = usage
        let fits = needed <= usage.available && usage.used + needed <= Self.limit(for: space, of: usage.total)
        guard fits || needed == 0 else { return false }
        return !isMetadataShort || space == .essential
    }

    /// Splits the file system's free space between data and the metadata store. The metadata store must be able to
    /// compact when data has filled the rest.
    ///
    /// - Parameters:
    ///   - asked: bytes that the metadata store asks to be left free.
    ///   - elsewhere: what is left on the metadata store's file system, if that is another one.
    ///   - stores: how many stores are on the file system. They split its free space equally.
    mutating func apportionFileSystem(free all: UInt64, wanted asked: UInt64, elsewhere: UInt64?, stores: Int) {
        let wanted = elsewhere == nil ? asked : 0
        let share = min(
            StoreLimits.maxMetadataReserveBytes, (allocatedBytes + all) / StoreLimits.metadataReserveDivisor)
        growable = (all - min(all, max(share, wanted))) / UInt64(stores)
        // Data leaves this much free. If less is free, other programs or the metadata store have used it.
        let least = max(share / 4, wanted)
        missingForMetadata = elsewhere.map { asked - min($0, asked) } ?? least - min(all, least)
        isFull = fullness == .full
    }

    /// Records that holes could not be filled, or that the file could not grow.
    mutating func allocationFailed(_ errno: Int32, ofHoles: Bool) {
        failure = GrowthFailure(
            errno: errno, isOfHoles: ofHoles || failure?.isOfHoles == true, isRepeated: failure != nil)
        isFull = fullness == .full
    }

    mutating func allocationSucceeded(ofHoles: Bool) {
        guard failure?.isOfHoles == ofHoles else { return }
        failure = nil
        isFull = fullness == .full
    }

    // MARK: Extents

    /// Takes up to `wanted` adjacent units; nil when none is free.
    mutating func allocate(_ wanted: Int) -> (first: UInt32, count: Int)? { units.allocate(wanted) }

    /// Allocates a part of `count` blocks in a unit that small objects share; nil if no such unit has space.
    mutating func allocatePart(_ count: Int, avoiding sparseBlocks: Int? = nil) -> UnitExtent? {
        units.allocatePart(count, avoiding: sparseBlocks)
    }

    /// Declares a part that is in use to be a loose block.
    mutating func markLoose(_ part: UnitExtent) { units.markLoose(part) }

    /// Lets small objects share a unit that was just allocated, and takes a part of it.
    mutating func subdivide(_ unit: UInt32, for count: Int) -> UnitExtent { units.subdivide(unit, for: count) }

    /// Adds references to an extent, at open. Throws if they are inconsistent.
    mutating func claim(_ extent: UnitExtent, references: UInt32) throws(WireError) {
        guard units.claim(extent, references: references) else {
            throw WireError("another object has a part of unit \(extent); recreate this OSD from its peers")
        }
    }

    /// Adds a unit record's reference to an extent.
    mutating func addReference(to extent: UnitExtent) throws(StoreError) {
        _ = try checkedReferenceCount(extent)
        units.addReference(to: extent)
    }

    /// Drops the reference of a unit's record to an extent. Returns how many are left; with none, the caller has to
    /// free the extent.
    mutating func dropReference(to extent: UnitExtent) throws(StoreError) -> UInt32 {
        let count = try checkedReferenceCount(extent)
        units.dropReference(to: extent)
        return count - 1
    }

    /// The extent's reference count. If the disk has lost flushed writes, a record may refer to a free extent.
    private func checkedReferenceCount(_ extent: UnitExtent) throws(StoreError) -> UInt32 {
        let count = units.referenceCount(extent)
        guard count > 0 else {
            throw StoreError(.failed, "metadata store: unit \(extent) is freed twice; recreate this OSD from its peers")
        }
        return count
    }

    // MARK: Freed extents

    /// The batch is committed. The extents that it frees, and its holes, now wait for the commit point.
    @inline(__always)
    mutating func recordCommit(_ batch: Batch) {
        for extent in batch.freed { pendingFree.append((batch.lsn, extent)) }
        for hole in batch.holes { holes.queueForPunch(hole, batch.lsn) }
    }

    /// The oldest freed extent, if the commit point allows it to be used again.
    @inline(__always)
    func nextFreed(coveredBy commitPoint: UInt64) -> UnitExtent? {
        guard let (lsn, extent) = pendingFree.first, lsn <= commitPoint else { return nil }
        return extent
    }

    /// Lets the oldest freed extent be used again.
    mutating func releaseNextFreed() {
        if let (_, extent) = pendingFree.popFirst() { units.release(extent) }
    }

    /// Whether space is short while an extent freed at or before `lsn` still waits for the commit point.
    @inline(__always)
    func needsFreedExtents(upTo lsn: UInt64) -> Bool {
        guard let first = pendingFree.first, first.lsn <= lsn else { return false }
        let usage = usage
        return Double(usage.used) > Double(usage.total) * StoreLimits.earlyReclaimRatio || usage.available < growth
            || freeBytes < growth
    }

    // MARK: Growth

    /// The size of the device after the next growth; nil when the region cannot grow.
    var nextSize: UInt64? {
        let more = min(growth, remainingGrowth, capacity - min(capacity, regionBytes))
        return more == 0 ? nil : dataStart + regionBytes + more
    }

    /// Whether so few units are free that more are needed, and no growth is in progress.
    @inline(__always)
    var isGrowthDue: Bool { !isGrowing && freeBytes < growth }

    /// Starts preallocation. Returns the new size of the device; nil if the region cannot grow.
    mutating func beginGrowth() -> UInt64? {
        guard let size = nextSize else { return nil }
        isGrowing = true
        return size
    }

    /// Records that preallocation has ended, with or without success.
    mutating func endGrowth() { isGrowing = false }

    /// Adds free units up to the size of the device.
    mutating func extend(toDeviceSize size: UInt64) {
        let bytes = size > dataStart ? size - dataStart : 0
        let before = units.count
        units.grow(to: max(before, Int(min(bytes, capacity)) / StoreLimits.unitSize))
        growable -= min(growable, UInt64((units.count - before) * StoreLimits.unitSize))
    }

    // MARK: Making holes

    /// Free bytes that are never punched, even if the metadata store is short of space. The OSD would stop if requests
    /// in flight, deletions or log updates found no free unit.
    private var bytesReservedForRequests: UInt64 {
        // In a store with little data, that share would be only a few units.
        let share = min(regionBytes / StoreLimits.clientReserveDivisor, StoreLimits.largestClientReserve)
        return max(share, min(growth, regionBytes / 4))
    }

    /// Chooses ranges of free units to return to the file system. A record must log them before they are punched.
    mutating func chooseHoles(keeping spare: UInt64) -> [UInt32] {
        let keep =
            Int(max(spare, 2 * growth + min(allocatedBytes / 8, StoreLimits.maxSpareBytes))) / StoreLimits.unitSize
        var most = (units.free - keep) / StoreLimits.unitsPerHole
        if isMetadataShort {
            // Return enough space for the metadata store, but keep the units that deletions need.
            let missing = Int(missingForMetadata) / StoreLimits.holeSize + 1 - holes.pending.count - holes.punching
            let spare = units.free - Int(bytesReservedForRequests) / StoreLimits.unitSize
            most = max(most, min(missing, spare / StoreLimits.unitsPerHole))
        }
        most = min(most, StoreLimits.holesPerCheckpoint)
        // The search reads the whole map if the free units are scattered.
        guard most > 0, units.free != freeWithoutHoles else { return [] }
        let selected = units.takeFreeRanges(atMost: most)
        freeWithoutHoles = selected.isEmpty ? units.free : 0
        holes.recordChosen(selected)
        return selected
    }

    /// The LSN that the commit point must reach before the next hole is punched; nil when no committed hole waits.
    @inline(__always)
    var nextHoleLSN: UInt64? { holes.pending.first?.lsn }

    /// Holes that have been chosen and not punched yet.
    var unpunchedHoles: Int { holes.count - holes.punched.count }

    /// The next range to punch, if the commit point covers one and few punches are in flight.
    mutating func takeNextHoleToPunch(coveredBy commitPoint: UInt64) -> UInt32? {
        holes.punching < StoreLimits.holesPunchedAtOnce ? holes.takeNextToPunch(coveredBy: commitPoint) : nil
    }

    /// Records a completed punch. If it failed, the file keeps the space, and the units can still be reused.
    mutating func markPunched(_ hole: UInt32) { holes.markPunched(hole) }

    /// Claims the units of a hole that was found at open. False when one of them does not exist or is in use.
    mutating func claim(hole: UInt32) -> Bool {
        guard units.claim(hole: hole) else { return false }
        holes.addExisting(hole)
        return true
    }

    // MARK: Filling holes

    /// The holes to allocate next. They do not get the space that is left for the metadata store.
    var holesToFill: [UInt32] {
        holes.punched.suffix(min(StoreLimits.holesFilledAtOnce, Int(growable) / StoreLimits.holeSize)).reversed()
    }

    /// The space of the holes is allocated durably. Their units are free.
    mutating func releaseFilledHoles(_ filled: [UInt32]) {
        growable -= min(growable, UInt64(filled.count * StoreLimits.holeSize))
        for hole in filled {
            holes.markFilled(hole)
            units.release(hole: hole)
        }
        if !filled.isEmpty { allocationSucceeded(ofHoles: true) }
    }
}
