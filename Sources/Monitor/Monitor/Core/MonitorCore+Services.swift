import Protocol
import Wire

extension MonitorCore {
    /// Records the report of a backup or mirror service. It is large, so it is decoded only here.
    func recordServiceReport(_ request: CommandRequest) -> CommandReply {
        guard let report = try? ServiceReport(json: request.input) else {
            return CommandReply(number: request.number, errno: Errno.invalid, message: "the report cannot be read")
        }
        services.record(report, now: process.nowMilliseconds)
        return CommandReply(number: request.number, errno: 0, message: "")
    }

    func recordDaemonReport(_ request: CommandRequest) -> CommandReply {
        guard let report = try? DaemonReport(json: request.input) else {
            return CommandReply(number: request.number, errno: Errno.invalid, message: "the report cannot be read")
        }
        daemons.record(report, now: process.nowMilliseconds)
        return CommandReply(number: request.number, errno: 0, message: "")
    }

    func watchServices() {
        let records = records
        services.tick(now: process.nowMilliseconds) { records.neededServices }
    }
}
