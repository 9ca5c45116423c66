/// The monitors forget a gateway that stops cleanly, but NVMe hosts wait for one without end.
enum NVMeHealth {
    static func check(_ records: MonitorRecords, _ add: AddCheck) {
        let gateways = records.gateways.filter { $0.record.silentSince == 0 }.flatMap(\.record.addresses)
            .compactMap(NVMeGateway.init(uri:))
        guard gateways.allSatisfy(\.requiresTls) else { return }
        let hosts = records.nvmeHosts.filter { !$0.disks.isEmpty && (gateways.isEmpty || $0.numKeys == 0) }
        let problem = gateways.isEmpty ? "no gateway serves NVMe" : "no key, but all gateways require TLS"
        add(
            "NVME_NO_GATEWAY", .warning, "\(hosts.count) hosts have NVMe disks, and \(problem)", hosts.count,
            hosts.map { "\($0.nqn) has \($0.disks.count) disks" }, for: hosts.map(\.nqn).filling("HOST"))
    }
}
