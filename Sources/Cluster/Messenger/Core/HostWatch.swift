import Protocol

/// Tells a dead host from a stalled process, for one session. The kernel of a stalled process still acknowledges
/// packets and accepts connections.
///
/// The silence lasts across connections, until the host answers. It is counted in checks, so a stall of this process
/// does not add to it.
struct HostWatch {
    enum Action {
        /// Send something that the peer's kernel must acknowledge.
        case probe
        /// Try a new connection. TCP doubles its pause after each attempt, so the old one would continue late.
        case reconnect
    }

    /// False if the connection does not use TCP.
    var isEnabled = true
    /// True once the host has not answered for the whole timeout.
    private(set) var isSilent = false
    private var silence: UInt64 = 0
    /// The session's sequence numbers at the last check, and the checks since they have changed.
    private var sequences: (sent: UInt64, received: UInt64) = (0, 0)
    private var idleChecks = 0
    /// True from the closing of a silent connection until the next one is open. A refusal then proves nothing: it may
    /// come from a firewall, whose errors the old connection ignored.
    private(set) var distrustsRefusals = false
    /// The number of connections closed since the session last made progress, and the last message that waited then.
    /// Each closed connection doubles the timeout, so that long messages pass a bad link, and TCP has time to find a
    /// smaller MTU.
    private var closings: (count: UInt64, waiting: UInt64) = (0, 0)

    /// True from a connection request until the host answers. The request may fail at once, as without a route.
    private(set) var awaitsAnswer = false

    /// True if the host accepts connections, but the messages do not get through.
    var isStuck: Bool { closings.count >= 2 }

    mutating func recordDial() { (isEnabled, awaitsAnswer) = (true, true) }

    mutating func recordClosing(of session: Session) {
        distrustsRefusals = true
        closings = (min(closings.count + 1, MessengerLimits.timeoutDoublings), session.queued)
    }

    mutating func recordOpening() { distrustsRefusals = false }

    /// The host has answered.
    mutating func reset() { (silence, isSilent, awaitsAnswer) = (0, false, false) }

    /// Begins a check. Returns false if TCP need not be asked: a message has arrived, or nothing depends on the host.
    mutating func beginCheck(of session: Session, isAlwaysNeeded: Bool) -> Bool {
        let hasReceived = session.received != sequences.received
        idleChecks = hasReceived || session.sent != sequences.sent ? 0 : idleChecks + 1
        sequences = (session.sent, session.received)
        if !distrustsRefusals, session.acknowledged >= min(closings.waiting, session.queued) { closings = (0, 0) }
        if hasReceived {
            reset()
            return false
        }
        return isAlwaysNeeded || silence > 0 || session.waitingMessages > 0
            || idleChecks <= MessengerLimits.hostChecksAfterUse
    }

    /// Ends a check with what TCP knows. The timeout is in milliseconds.
    mutating func endCheck(_ state: TransportState, timeout: UInt64) -> Action? {
        guard let unanswered = state.millisecondsWithoutAcknowledgement else {
            reset()
            return idleChecks > 0 && idleChecks.isMultiple(of: MessengerLimits.checksPerHostProbe) ? .probe : nil
        }
        silence = min(silence + MessengerLimits.hostCheckMilliseconds, UInt64(unanswered))
        let limit = max(
            timeout << closings.count, UInt64(state.roundTripMicroseconds) / 1000 * MessengerLimits.silentRoundTrips)
        isSilent = silence >= (state == .connecting ? timeout : limit)
        return isSilent && silence < limit + MessengerLimits.redialMilliseconds ? .reconnect : nil
    }
}
