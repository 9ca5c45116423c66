import CRUSH
import ClusterMap
import Wire

/// The failure domain of each OSD: its host, or the OSD itself if all OSDs that are up are on one host.
package struct FailureDomains {
    private var domains: [OSDID: ItemID] = [:]
    private var domainsWithUpOSD: Set<ItemID> = []

    package init(_ map: OSDMap) {
        let disk = map.crush.diskType
        for bucket in map.crush.buckets where bucket.type != disk {
            for osd in map.crush.osds(in: bucket) where domains[osd] == nil { domains[osd] = bucket.id }
        }
        let up = map.osdsInOrder.filter(\.record.isUp).map(\.id)
        domainsWithUpOSD = Set(up.map { self[$0] })
        guard domainsWithUpOSD.count <= 1 else { return }
        domains.removeAll()
        domainsWithUpOSD = Set(up.map { self[$0] })
    }

    package subscript(osd: OSDID) -> ItemID { domains[osd] ?? ItemID(osd) }

    /// The number of domains that must report a failure: two, or fewer if there are not as many others.
    package func requiredReporters(against target: OSDID) -> Int {
        max(1, min(2, domainsWithUpOSD.subtracting([self[target]]).count))
    }
}
