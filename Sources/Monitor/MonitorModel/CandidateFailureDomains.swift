import CRUSH
import ClusterMap
import Wire

/// Hosts or disks that could serve as a wider failure domain than the one in use.
package struct CandidateFailureDomains {
    /// Hosts or disks.
    package enum Kind {
        case host
        /// Only where several OSDs share a disk.
        case disk
    }

    package var kind: Kind
    /// The rule to change.
    package var rule: RuleID
    /// The domains with an OSD that serves, sorted by name.
    package var names: [String]
    /// The number of replicas of an object.
    var copies: Int
    /// True when the stored data would fit with at most one copy per domain, and CRUSH would find the smaller domains
    /// too.
    var hasCapacity: Bool

    /// True when copies can be spread over these domains now. A single domain is never enough, because its pools
    /// could not get more copies later.
    var areSufficient: Bool { names.count >= max(2, copies) && hasCapacity }
}

extension ClusterView {
    /// The hosts as failure domains. Nil if an administrator has chosen the failure domain, or if it is the host
    /// already.
    var hosts: CandidateFailureDomains? {
        domains(.host) { crush in
            let type = crush.type(named: "host")
            return crush.buckets.filter { $0.type == type }.map { ($0.name, crush.devices(in: $0)) }
        }
    }

    /// The disks as failure domains. Nil in the same cases as `hosts`, if the failure domain is the disk already, or if
    /// each disk has one OSD.
    var disks: CandidateFailureDomains? {
        guard let type = map.crush.diskType, map.crush.failureDomain(of: Self.spreadRule) != type,
            map.crush.buckets.contains(where: { $0.type == type && $0.items.count > 1 })
        else { return nil }
        return domains(.disk) { crush in
            crush.buckets.flatMap { bucket -> [(String, [Bucket.Item])] in
                let osds = bucket.items.filter { !$0.id.isBucket }
                if bucket.type == type { return [(bucket.name, osds)] }
                return osds.map { (crush.name(of: $0.id) ?? "\($0.id)", [$0]) }
            }
        }
    }

    /// The rule of a new cluster, which monitors change.
    private static let spreadRule = RuleID(0)

    private func domains(
        _ kind: CandidateFailureDomains.Kind, _ all: (CRUSHMap) -> [(String, [Bucket.Item])]
    ) -> CandidateFailureDomains? {
        let rule = Self.spreadRule
        let pools = map.pools.values.filter { $0.rule == rule.rawValue && $0.erasure == nil }
        guard !map.flags.contains(.domainIsChosen), map.crush.isOverOSDs(rule),
            let copies = pools.map(\.size).max().map(Int.init)
        else { return nil }
        var domains: [(name: String, space: Double, weight: Double)] = []
        var used = 0.0
        for (name, devices) in all(map.crush) {
            // CRUSH puts nothing on an OSD with weight 0.
            let items = devices.filter { item in
                guard let osd = item.id.osd, item.weight > .zero else { return false }
                return map.isUp(osd) && map.osds[osd]?.isIn == true
            }
            let osds = items.compactMap(\.id.osd)
            // An OSD that has not reported its size has no space yet.
            let reports = osds.compactMap { watch.reports[$0]?.statistics }
            used += reports.reduce(0) { $0 + Double($1.used) }
            if !osds.isEmpty {
                let space = reports.reduce(0) { $0 + Double($1.capacity) * FullRatio.near }
                domains.append((name, space, items.reduce(0) { $0 + Double($1.weight.rawValue) }))
            }
        }
        // Each domain holds at most one copy of an object.
        let once = used / Double(copies)
        let space = domains.reduce(0) { $0 + min($1.space, once) }
        // CRUSH gives up after some tries. If the last copy can only go to a very small part of the cluster, most
        // PGs would lack it.
        let weights = domains.map(\.weight).sorted(by: >)
        let last = weights.dropFirst(copies - 1).reduce(0, +)
        let isFound = last * 10 >= weights.reduce(0, +)
        return CandidateFailureDomains(
            kind: kind, rule: rule, names: domains.map(\.name).sorted(), copies: copies,
            hasCapacity: domains.allSatisfy { $0.space > 0 } && space >= used && isFound)
    }

    /// The widest failure domains that can hold all copies now; nil if nothing needs to change.
    package var widerDomains: CandidateFailureDomains? {
        if let hosts, hosts.areSufficient { return hosts }
        guard let disks, disks.areSufficient else { return nil }
        return disks
    }
}
