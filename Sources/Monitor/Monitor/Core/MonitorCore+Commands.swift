import Protocol
import Wire

extension MonitorCore {
    /// Answers a command, or queues the change that it requests.
    func execute(_ received: CommandRequest, from session: SessionID) {
        let request: CommandRequest, reply: CommandReply
        do throws(CommandFailure) { request = try CommandTable.unwrap(received) } catch {
            return process.send(.commandReply(CommandTable.reply(received, error)), to: session)
        }
        // Every client that may connect may read its own settings.
        if request.words == Self.followConfigCommand { return subscribeToSettings(request, from: session) }
        if request.words == ExitNotice.words {
            reply = recordExit(request, from: session)
        } else if let known = sessions.key(of: request.number, from: session).flatMap(sessions.cachedReply) {
            reply = known
        } else if let refusal = sessions[session].flatMap({
            CommandRights(map: map, records: records).denial(to: request, by: $0.peer)
        }) {
            reply = CommandReply(number: request.number, errno: refusal.errno, message: Text.truncated(refusal.message))
        } else if CommandTable.needsCounts(request.words) || PlanRequest(request.arguments).isDryRun, view.awaitsCounts
        {
            return awaitingCounts.append((request, session))
        } else if request.words == ServiceReport.words {
            reply = recordServiceReport(request)
        } else if request.words == ReachabilityReport.words {
            reply = recordReachability(request, from: session)
        } else if request.words == DaemonReport.words {
            reply = recordDaemonReport(request)
        } else if request.words == MetadataBeacon.words {
            return recordBeacon(request, from: session)
        } else if (FileSystemCommands.preparedCommands + [MetadataBeacon.callCommand]).contains(request.words) {
            return relay(request, from: session)
        } else {
            if request.words == Self.gatewayReportCommand { recordGatewayReport(request, from: session) }
            if request.words == ScheduleReport.words { recordScheduleReport(request) }
            recordLockReport(request)
            switch CommandTable.find(request.words) {
            case .change: return submitAfterInspection(request, from: session)
            case .read(let query) where request.words == ["overview"]:
                return overview.submit(request, from: session, query, view)
            case .read(let query): reply = CommandTable.read(request, query, view)
            case .metadataServer: return relay(request, from: session)
            case nil: reply = CommandTable.unknown(request)
            }
        }
        process.send(.commandReply(reply), to: session)
    }

    /// Executes the commands that have waited for the counts of PGs, once they have arrived or are overdue.
    func resumeCommandsAwaitingCounts() {
        guard !awaitingCounts.isEmpty, !view.awaitsCounts else { return }
        let waiting = awaitingCounts
        awaitingCounts = []
        for (request, session) in waiting where sessions[session] != nil { execute(request, from: session) }
    }

    /// See `ClusterView.metrics`.
    package var metrics: Bytes { view.metrics }
}
