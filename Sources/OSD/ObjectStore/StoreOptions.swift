import Storage
import Wire

/// The cluster, the daemon and the id of a store; written at format, checked at open.
public struct StoreIdentity: Hashable, Sendable {
    public var cluster: UniqueID
    public var osd: OSDID
    /// The store's unique ID. An OSD that is recreated with the same OSD ID gets a new store ID.
    public var store: UniqueID

    public init(cluster: UniqueID, osd: OSDID, store: UniqueID) {
        self.cluster = cluster
        self.osd = osd
        self.store = store
    }
}

/// The tunables of a store. The defaults are for production; the simulation uses small values.
public struct StoreOptions: Sendable {
    /// The maximum bytes of journal that are replayed at startup; fixed at format.
    public var journalSize = StoreLimits.defaultJournal
    /// Bytes of the journal before the start of replay, where overwritten blocks stay until they have to be written to
    /// their final location; nil for seven times the journal's size. Fixed at format.
    public var deferredSize: UInt64?
    /// How much of the journal's space is prepared when the store is created, in multiples of `journalSize`.
    public var preparedJournalLengths: UInt64 = 3
    /// Bytes of data the store may hold; nil for what the file system has. Fixed at format.
    public var capacity: ByteCount?
    /// How many stores share the file system, including this one. Each journal has its part of the space; used at
    /// format.
    public var neighbours: UInt64 = 1
    /// Whether a new store gets format 6, which programs before release 0.4 refuse; used at format.
    public var hasNewestFormat = false
    /// A directory on a faster device, for the journal and the metadata store; fixed at format. It needs format 6.
    public var fastDirectory: String?
    /// Pages of the map of units that one step of a conversion stores.
    public var pagesPerConversionStep = 512
    /// About so many records of objects and units are counted in one step, when a store takes format 8.
    public var recordsPerCountingStep = 1024
    /// A random number that no client knows; written at format. It prevents data from looking like journal records.
    public var salt: UInt64 = 0
    /// Bytes by which the data region is preallocated.
    public var growth: UInt64 = 64 << 20
    /// How many of the latest journalled blocks are kept in memory.
    public var blocksInMemory = 256
    /// Records of units kept in memory.
    public var cachedUnits = 256 << 10
    /// Objects kept in memory.
    public var cachedObjects = 16 << 10
    /// Objects with units to compress that are listed in memory.
    public var rewriteBacklogObjects = 64 << 10
    /// Journal writes in flight at a time; twice as many if they have large direct writes.
    public var batchesInFlight = 2
    /// Bytes of recently read data that are kept in memory, from reads of at most 64 KiB. Longer reads always use the
    /// disk.
    public var dataCacheBytes = 32 << 20
    /// Bytes of journal records whose keys replay sorts at a time. Sorting takes several times as much memory.
    public var replaySortBytes = 16 << 20
    /// Leaves out every flush and every wait for stable storage: for tests that must lose data, never for production.
    public var unsafeNoFlush = false
    /// The lengths of the journal's two parts, in whole units.
    var journalLength: UInt64 { journalSize / UInt64(StoreLimits.unitSize) * UInt64(StoreLimits.unitSize) }
    var deferredLength: UInt64 {
        (deferredSize ?? 7 * journalSize) / UInt64(StoreLimits.unitSize) * UInt64(StoreLimits.unitSize)
    }
    /// Where the data begins on the device.
    package var dataStart: UInt64 { StoreLimits.journalStart + journalLength + deferredLength }
    /// Does not try io_uring, as if the system forbade it.
    public var withoutRing = false

    public init() {}

    /// Splits a ring of this size, one of `StoreLimits.ringSizes`, into the journal's two parts. The replayed part
    /// always holds the largest transaction of an OSD, so OSDs with different rings can serve one PG.
    public mutating func setRingSize(_ size: ByteCount) {
        precondition(StoreLimits.ringSizes.contains(size.rawValue), "a ring of \(size) bytes")
        journalSize = max(StoreLimits.minReducedJournal, size.rawValue / 8)
        deferredSize = size.rawValue - journalSize
    }
}

/// The store's reports to its owner, in the order of submission.
public enum Completion: Sendable {
    /// The transaction is durable, and so is everything before it.
    case committed(UInt64)
    /// The read's data: short at the object's size, zeros for holes.
    case read(UInt64, Result<Bytes, StoreError>)
    /// The data that `load` did not find in memory has been loaded.
    case loaded(UInt64)
    /// The store has stopped permanently; nothing that was not committed before may be trusted. Reported once.
    case failed(StoreError)
}

/// How full the store is.
public struct StoreUsage: Hashable, Sendable {
    /// Bytes the store can hold, by the tighter of its capacity and the file system.
    public var total: UInt64
    /// Bytes of units in use.
    public var used: UInt64
    /// Bytes that can still be used.
    public var available: UInt64
    /// Bytes of the file that are physically allocated for data, in use or not.
    public var allocated: UInt64
}

/// The fullness levels that the cluster acts on. Each level begins when a certain fraction of the store is used.
public enum StoreFullness: Int, Comparable, Sendable {
    /// There is enough space.
    case ok
    /// Worth a warning.
    case nearfull
    /// No copies are moved here any more.
    case backfillfull
    /// Clients may only free space.
    case full

    public static func < (left: StoreFullness, right: StoreFullness) -> Bool { left.rawValue < right.rawValue }
}

/// The purpose of a write, which decides how full the store may get.
public enum SpaceClass: Sendable {
    case client
    /// Recovery of copies that the cluster needs.
    case recovery
    /// Writes that free space or maintain the log. They are refused only if the store has no space at all.
    case essential
}
