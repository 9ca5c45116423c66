import CRUSH
import ClusterMap
import Wire

/// The failure domain of each OSD: its host, or the OSD itself if all OSDs that are up are on one host.
package struct FailureDomains {
    private var domains: [OSDID: ItemID] = [:]
    private(set) var withUpOSD: Set<ItemID> = []

    package init(_ map: OSDMap) {
        let disk = map.crush.diskType
        for bucket in map.crush.buckets where bucket.type != disk {
            for osd in map.crush.osds(in: bucket) where domains[osd] == nil { domains[osd] = bucket.id }
        }
        let up = map.osdsInOrder.filter(\.record.isUp).map(\.id)
        withUpOSD = Set(up.map { self[$0] })
        guard withUpOSD.count <= 1 else { return }
        domains.removeAll()
        withUpOSD = Set(up.map { self[$0] })
    }

    package subscript(osd: OSDID) -> ItemID { domains[osd] ?? ItemID(osd) }

    /// The number of domains that must report a failure: two, or fewer if there are not as many others.
    package func requiredReporters(against target: OSDID) -> Int {
        max(1, min(2, withUpOSD.subtracting([self[target]]).count))
    }
}
