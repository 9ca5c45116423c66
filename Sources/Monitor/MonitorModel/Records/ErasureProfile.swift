import CRUSH
import ClusterMap
import Wire

/// An erasure code profile: the code and the placement of new erasure-coded pools. A pool keeps its own k and m.
package struct ErasureProfile: Hashable {
    /// The profile that exists without being set.
    package static let defaultName = "default"
    package static let domainKey = "crush-failure-domain", rootKey = "crush-root", classKey = "crush-device-class"
    package static let shardsPerDomainKey = "crush-osds-per-failure-domain",
        domainCountKey = "crush-num-failure-domains"

    /// The values that the administrator has given.
    package var given: [String: String]

    package init(_ given: [String: String] = [:]) { self.given = given }

    package var dataShards: Int { given["k"].flatMap { Int($0) } ?? 2 }
    package var parityShards: Int { given["m"].flatMap { Int($0) } ?? 2 }
    package var root: String { given[Self.rootKey] ?? CRUSHMap.defaultRoot }
    package var deviceClass: String? { given[Self.classKey] }
    /// How many shards of a PG one failure domain has.
    package var shardsPerDomain: Int { max(1, given[Self.shardsPerDomainKey].flatMap { Int($0) } ?? 1) }
    /// The number of failure domains that a PG needs.
    package var domainCount: Int { (dataShards + parityShards + shardsPerDomain - 1) / shardsPerDomain }

    /// The name of the failure domain's type. Unless it is given, it is that of the cluster's first rule.
    package func failureDomain(in crush: CRUSHMap) -> String {
        given[Self.domainKey] ?? crush.failureDomain(of: RuleID(0)).flatMap { crush.types[$0] } ?? "host"
    }

    /// All values, with the defaults of those that are not given, ordered by key.
    package func values(in crush: CRUSHMap) -> [(key: String, value: String)] {
        var all = [
            "k": "\(dataShards)", "m": "\(parityShards)", "plugin": "isa", Self.rootKey: root, Self.classKey: "",
            Self.domainKey: failureDomain(in: crush),
        ]
        all["technique"] = given["plugin"] == "jerasure" ? "reed_sol_van" : "cauchy"
        return all.merging(given) { $1 }.sorted { $0.key < $1.key }
    }

    fileprivate init(record: Bytes) {
        given = [:]
        for line in String(record).split(separator: "\n") {
            let parts = line.split(separator: "=", maxSplits: 1)
            if parts.count == 2 { given[String(parts[0])] = String(parts[1]) }
        }
    }

    fileprivate var record: Bytes { Bytes(given.map { "\($0.key)=\($0.value)\n" }.sorted().joined()) }
}

extension MonitorRecords {
    private static let profilePrefix = "erasure-profile/"

    package static func profileKey(_ name: String) -> Bytes { Bytes(profilePrefix + name) }

    /// The profile with this name; nil if there is none.
    package func erasureProfile(_ name: String) -> ErasureProfile? {
        self[Self.profileKey(name)].map(ErasureProfile.init(record:))
            ?? (name == ErasureProfile.defaultName ? ErasureProfile() : nil)
    }

    /// The names of all profiles, in order.
    package var erasureProfileNames: [String] {
        Set(withPrefix(Bytes(Self.profilePrefix)).map { String($0.key) } + [ErasureProfile.defaultName]).sorted()
    }
}

extension MapDraft {
    /// Stores a profile, or removes it.
    package mutating func setErasureProfile(_ name: String, to profile: ErasureProfile?) {
        let key = MonitorRecords.profileKey(name)
        if records[key] != profile?.record { setRecord(key, to: profile?.record) }
    }
}
