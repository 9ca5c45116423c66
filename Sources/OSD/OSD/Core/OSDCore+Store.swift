import ClusterMap
import ObjectStore
import Protocol
import Wire

/// The OSD's control of its store: the memory target, compression, and when the store converts its format.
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
        let settings = reservations.settings
        if let map { environment.store.setCompression(map.compressionPolicies, delaySeconds: settings.coldSeconds) }
        guard let hostMemory = environment.hostMemory else { return }
        let target = settings.memory(forData: environment.store.usage.used, hostShare: hostMemory / UInt64(osdsOnHost))
        environment.store.setCacheSize(Int(clamping: target - min(target, OSDLimits.memoryWithoutCaches)))
    }

    public func compresses(_ pool: PoolID) -> Bool { environment.store.compresses(pool) }

    func countOSDsOnHost(in map: OSDMap) {
        let machine = map.osds[id]?.machine
        osdsOnHost = max(1, map.osds.values.count { machine != nil && $0.machine == machine })
    }
}
