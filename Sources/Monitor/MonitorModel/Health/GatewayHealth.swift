import Protocol

extension ClusterView {
    func checkGateways(_ add: AddCheck) {
        let missed = records.gateways.filter { $0.record.silentSince != 0 }
        func names(_ gateways: [(name: String, record: GatewayRecord)]) -> String {
            let first = gateways.prefix(3).map { Text.short($0.name) }.joined(separator: ", ")
            return gateways.count > 3 ? first + " and \(gateways.count - 3) more" : first
        }
        func location(_ gateway: (name: String, record: GatewayRecord)) -> String {
            let addresses = gateway.record.addresses.map { Text.short($0) }.joined(separator: ", ")
            return "gateway \(Text.short(gateway.name))" + (addresses.isEmpty ? "" : " at \(addresses)")
        }
        let refused = missed.filter { records.refuses($0.record) }
        add(
            "GATEWAY_REFUSED", .warning, "\(refused.count) gateways refused (key): \(names(refused))", refused.count,
            refused.map {
                "\(location($0)) is refused: the key of \($0.record.entity) has changed since it was connected"
            }, for: Set(refused.map(\.record.entity)).sorted().filling("ENTITY")
        )
        let silent = missed.filter { !records.refuses($0.record) }
        add(
            "GATEWAY_DOWN", .warning, "\(silent.count) gateways down: \(names(silent))", silent.count,
            silent.map { "\(location($0)) is silent since \(Text.time($0.record.silentSince))" })
        checkClients(add)
        let days = records.settings.filter { $0.name == DaemonOption.lifecycleDay.name }
            .filter { $0.value != DaemonOption.lifecycleDay.standard }
        add(
            "S3_SHORT_DAY", .warning, "lifecycle rules remove objects early", days.count,
            days.map { "a day has \($0.value) seconds for \($0.target)" }, for: days.map(\.target).filling("WHO"))
    }

    private func checkClients(_ add: AddCheck) {
        let reports = gateways.seen.filter { gateways.timeSinceReport(of: $0.key) == nil }.map(\.value.report)
        func locations(_ incidents: (GatewayReport) -> [GatewayReport.Incident]) -> [String] {
            reports.flatMap { report in
                incidents(report).map {
                    "\(Text.short($0.text)) to \(Text.short($0.image)), through gateway \(Text.short(report.name))"
                }
            }.sorted()
        }
        let (displaced, waiting) = (locations(\.displaced), locations(\.waiting))
        add(
            "CLIENT_DISPLACED", .warning, "\(displaced.count) clients try to write to images that they have lost",
            displaced.count, displaced.map { "writes fail from \($0)" },
            for: Set(reports.flatMap(\.displaced).map(\.image)).sorted().filling("IMAGE"))
        add(
            "CLIENT_AWAITS_SPACE", .warning, "\(waiting.count) clients wait for space", waiting.count,
            waiting.map { "writes wait from \($0)" })
    }
}
