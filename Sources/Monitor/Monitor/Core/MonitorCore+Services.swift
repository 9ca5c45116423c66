import Protocol
import Wire

extension MonitorCore {
    /// Records the report of a backup or mirror service. Its command is then answered like any other.
    func recordServiceReport(_ request: CommandRequest) {
        guard let report = try? ServiceReport(json: request.input) else { return }
        services.record(report, now: process.nowMilliseconds)
    }

    func watchServices() {
        let records = records
        services.tick(now: process.nowMilliseconds) { records.neededServices }
    }
}
