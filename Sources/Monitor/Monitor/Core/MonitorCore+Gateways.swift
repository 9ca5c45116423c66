import Protocol
import Wire

extension MonitorCore {
    /// The command with which gateways report.
    static var gatewayReportCommand: [String] { ["gateway", "report"] }

    /// True for requests that hosts repeat every few seconds. Caching their replies would evict all others.
    static func isPeriodicRequest(_ request: CommandRequest) -> Bool {
        [gatewayReportCommand, ScheduleReport.words, takeLockCommand, ["host", "keys"]].contains(request.words)
    }

    /// Records a gateway's report. Its command is then processed like any other.
    func recordGatewayReport(_ request: CommandRequest, from id: SessionID) {
        guard let peer = sessions[id]?.peer, let report = try? GatewayReport(decoding: request.input),
            !report.isLeaving || records.gateway(report.name) != nil
        else { return }
        let entity = peer.authenticatedPeer?.entity ?? ""
        gateways.record(report, from: id, by: entity, records.keyChecksum(of: entity))
    }

    /// Records a schedule report. Its command is then processed like any other.
    func recordScheduleReport(_ request: CommandRequest) {
        guard let pool = try? PoolReference(request).existing(in: map),
            let report = try? ScheduleReport(decoding: request.input)
        else { return }
        schedules[pool.id] = report.states.isEmpty ? nil : report
    }

    /// Records the gateways that have been silent for too long.
    func detectSilentGateways() {
        guard gateways.tick(now: process.nowMilliseconds) else { return }
        let known = records.gateways
        guard !known.isEmpty else { return }
        let grace = view.setting(.gatewayGrace) * 1000
        for (name, record) in known where record.silentSince == 0 {
            if let time = gateways.timeSinceReport(of: name), time >= grace { submitChange(.silent(name)) }
        }
    }

    func prepareSilentGateway(_ name: String, _ draft: inout MapDraft) {
        guard var record = draft.records.gateway(name), record.silentSince == 0,
            let silence = gateways.timeSinceReport(of: name)
        else { return }
        record.silentSince = process.wallSeconds - min(silence / 1000, process.wallSeconds)
        draft.setGateway(name, to: record)
        if let report = gateways.seen[name]?.report {
            draft.setLastImages(report.exports.map(\.image), ofGateway: name)
        }
    }

    /// Applies a record change, if it concerns a gateway.
    func trackGateway(_ change: RecordChange) {
        guard let name = MonitorRecords.gateway(ofKey: change.key) else { return }
        if let gateway = records.gateway(name) {
            gateways.renew(name, gateway.keyMark)
        } else {
            gateways.forget(name)
        }
    }
}
