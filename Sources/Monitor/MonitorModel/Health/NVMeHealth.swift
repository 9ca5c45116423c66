/// The monitors forget a gateway that stops cleanly, but NVMe hosts wait for one without end.
enum NVMeHealth {
    static func check(_ records: MonitorRecords, _ add: ClusterView.AddCheck) {
        let addresses = records.gateways.filter { $0.record.silentSince == 0 }.flatMap(\.record.addresses)
        guard !addresses.contains(where: { NVMeGateway(uri: $0) != nil }) else { return }
        let hosts = records.nvmeHosts.filter { !$0.disks.isEmpty }
        add(
            "NVME_NO_GATEWAY", .warning, "\(hosts.count) hosts have NVMe disks, and no gateway serves NVMe",
            hosts.count,
            hosts.map { "\($0.nqn) has \($0.disks.count) disks" })
    }
}
