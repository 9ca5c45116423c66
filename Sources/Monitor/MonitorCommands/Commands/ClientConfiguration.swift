import ArgumentParser
import CephWire
import ClusterMap
import Glibc
import Protocol
import Wire

/// `config generate-minimal-conf`: the configuration that Ceph's clients need for this cluster.
enum ClientConfiguration {
    struct Show: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "config generate-minimal-conf", "Print a file /etc/ceph/ceph.conf for the hosts of Ceph's clients.",
            discussion: "They are admitted if `ceph_clients` is true: see `nacre config help ceph_clients`.")

        func reply(_ view: ClusterView) throws(CommandFailure) -> ClientConfigurationReport {
            // A host name would make the clients use msgr1.
            let monitors = view.monitors.mons.map(\.addr).filter { Endpoint($0).flatMap { CephAddress($0) } != nil }
            guard !monitors.isEmpty else {
                throw CommandFailure(EINVAL, "no monitor has a numeric address: Ceph's clients cannot use host names")
            }
            return ClientConfigurationReport(
                fsid: view.map.cluster.description, monHost: monitors.map { "v2:\($0)" },
                needsKeys: view.records.requiresAuth)
        }
    }
}
