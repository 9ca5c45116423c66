import ClusterMap
import KeyValueStore
import ObjectStore
import Protocol
import Storage
import Wire

/// The OSD's control of its store: the memory target, compression, and when the store converts its format.
/// Each map is applied at once, because recovery into a new store may begin within its first second.
extension OSDCore {
    /// The monitor lets the store convert to the newest format. The permission ends unless it is repeated.
    public func allowConversion() {
        conversionEnd = environment.nowMilliseconds + OSDLimits.conversionPermitMilliseconds
        environment.store.allowConversion(true)
        environment.requestTurn()
    }

    /// To be called every second.
    func maintainStore() {
        if environment.nowMilliseconds >= conversionEnd { environment.store.allowConversion(false) }
        let (store, settings) = (environment.store, reservations.settings)
        if let map { configureRewriting(for: map) }
        if let bad = store.takeDamagedObject() { environment.warn("\(id): \(bad) is damaged here: deep-scrub its pg") }
        guard let hostMemory = environment.hostMemory else { return }
        // The records of compressed units are four times as large.
        let data = store.compressionUsage.reduce(store.usage.used) { $0 + 4 * $1.value.plainBytes }
        let target = settings.memory(forData: data, hostShare: hostMemory / UInt64(osdsOnHost))
        store.setMemoryBudget(Int(clamping: target - min(target, OSDLimits.memoryWithoutCaches)))
    }

    public func compresses(_ pool: PoolID) -> Bool { environment.store.compresses(pool) }

    func configureStore(for map: OSDMap) {
        configureRewriting(for: map)
        osdsOnHost = map.osds[id]?.machine.map { machine in map.osds.values.count { $0.machine == machine } } ?? 1
    }

    private func configureRewriting(for map: OSDMap) {
        environment.store.setCompression(map.compressionPolicies, delaySeconds: reservations.settings.coldSeconds)
        if map.supports(.spaceCounts) { environment.store.enableSpaceCounts() }
    }
}

extension StoreSpace {
    /// Leaves out the pools that the map no longer has.
    init(of store: ObjectStore<some BlockDevice, some KeyValueStore>, _ map: OSDMap?) {
        self.init()
        let counts = store.spaceByPool
        (isCounted, metadataBytes, growthError) = (counts != nil, UInt64(store.metadataBytes), store.growthError ?? 0)
        for (stored, count) in counts ?? [:] where map?.pools[stored.poolOfShards ?? stored] != nil {
            var pool = PoolSpace()
            let bytes = UInt64(clamping: count.allocated)
            if stored.poolOfShards == nil { pool.copyBytes = bytes } else { pool.shardBytes = bytes }
            pool.omapBytes = UInt64(clamping: count.omap)
            pools[stored.poolOfShards ?? stored, default: PoolSpace()].add(pool)
        }
    }
}
