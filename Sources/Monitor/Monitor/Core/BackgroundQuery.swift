import Protocol
import Wire

/// Answers a query without arguments whose cost grows with the cluster, so that the monitor's loop does not wait.
///
/// One answer is computed at a time. All requests that arrive meanwhile share the next one, which uses the state at
/// the last of them. So no answer is older than its request, and many clients cost no more than one.
final class BackgroundQuery {
    private unowned let process: any MonitorEnvironment
    private var waiting: [(number: UInt64, session: SessionID)] = []
    private var next: (@Sendable () -> CommandReply)?
    private var isRunning = false

    init(_ process: any MonitorEnvironment) { self.process = process }

    func submit(
        _ request: CommandRequest, from session: SessionID, _ query: any QueryHandler.Type, _ view: ClusterView
    ) {
        guard waiting.count < MonitorBounds.waitingQueries else {
            let reply = CommandReply(
                number: request.number, errno: Errno.busy, message: "too many queries wait: try again")
            return process.send(.commandReply(reply), to: session)
        }
        waiting.append((request.number, session))
        next = { [detached = DetachedView(view)] in CommandTable.read(request, query, detached.view) }
        startNext()
    }

    private func startNext() {
        guard !isRunning, let work = next.take() else { return }
        let requests = waiting
        (waiting, isRunning) = ([], true)
        process.runInBackground(work) { [weak self] reply in
            // Clients resend their requests to a new leader.
            guard let self else { return }
            for (number, session) in requests {
                var reply = reply
                reply.number = number
                process.send(.commandReply(reply), to: session)
            }
            isRunning = false
            startNext()
        }
    }
}
