import PlacementGroup
import Protocol
import Wire

/// Throttling of requests that cannot be executed yet. To bound memory use, the OSD stops reading from client sessions.
/// Later requests then queue at the client, which has its own limit. The OSD always reads from other OSDs, because the
/// waiting requests depend on their messages.
extension OSDCore {
    /// Whether the key of a session's client allows a request.
    func allows(_ request: OperationRequest, on session: SessionID) -> Bool {
        rights.denial(to: request, on: session, in: map) == nil
    }

    // MARK: Waiting for an epoch

    /// Holds a request and stops reading from its session. Later requests were sent under the same epoch or a newer
    /// one, so they can wait at the client.
    func hold(_ request: OperationRequest, _ session: SessionID) {
        // Other OSDs do not send such requests.
        guard !sessions.isOSD(session) else { return }
        early.hold(EarlyRequest(request: request, session: session, since: environment.nowMilliseconds))
        environment.setReading(false, from: session)
    }

    func deliverEarlyRequests() {
        guard !isPaused else { return }
        for (held, mayResumeReading) in early.takeRequests(through: epoch) {
            if mayResumeReading { environment.setReading(true, from: held.session) }
            acceptRequest(held.request, held.session, after: environment.nowMilliseconds - held.since)
        }
    }

    /// Closes the sessions whose requests have waited too long for a map. Either the client sent a wrong epoch, or this
    /// OSD is cut off from the monitors. The held requests are dropped, and the client resends any that it still needs.
    func closeTimedOutSessions() {
        while !isPaused, let oldest = early.oldestRequest,
            environment.nowMilliseconds - oldest.since >= OSDLimits.mapWaitTimeoutMilliseconds
        {
            environment.logNotice("\(id): ended the session of a client that waits for epoch \(oldest.request.epoch)")
            environment.close(oldest.session)
            closed(oldest.session)
        }
    }

    // MARK: Waiting for a PG or an object

    /// While too many requests wait in total, stops reading from clients that have more than their share of them.
    /// Waiting requests are recounted on each call. That adds no cost to other requests, and there is no running total
    /// that could drift.
    func limitWaitingRequests() {
        var waiting: [SessionID: Int] = [:]
        for pg in hosted.all {
            pg.reportWaitingRequests { client, bytes in
                waiting[client, default: 0] += max(bytes, OSDLimits.minBytesPerWaitingRequest)
            }
        }
        var heavy: Set<SessionID> = []
        if waiting.values.reduce(0, +) > OSDLimits.maxWaitingRequestBytes {
            let share = OSDLimits.maxWaitingRequestBytes / waiting.count
            // A disconnected client is not read from anyway.
            heavy = Set(waiting.filter { $0.value >= share && sessions.peerName(on: $0.key) != nil }.keys)
        }
        let (stopped, resumed) = early.setThrottled(heavy)
        for session in stopped { environment.setReading(false, from: session) }
        for session in resumed { environment.setReading(true, from: session) }
    }

    public func isUnread(_ client: SessionID?) -> Bool {
        isPaused || early.isThrottled(client)
    }
}
