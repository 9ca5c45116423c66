import NIOCore

/// Decides when a client has timed out. It is polled every few seconds.
package struct ClientTimeout {
    /// What a connection waits for.
    package enum Phase: Sendable {
        /// The next request.
        case idle
        /// The cluster. This wait does not count against the client.
        case working
        /// The client, which must send a body or receive a response.
        case transferring
        /// The client, which has received the last response and must close the connection.
        case closing
    }

    private var phase: Phase?
    private var phaseStart = NIODeadline.uptimeNanoseconds(0)
    private var transferredAtLastCheck = 0

    package init() {}

    /// Restarts the timeout when a request begins or ends.
    package mutating func restart() { phase = nil }

    /// Whether the client has timed out. `transferred` counts all bytes that it has sent or received. Idle connections
    /// time out sooner under memory pressure.
    package mutating func hasTimedOut(in phase: Phase, transferred: Int, isUnderPressure: Bool, at now: NIODeadline)
        -> Bool
    {
        let hasProgress =
            phase == .transferring && transferred - transferredAtLastCheck >= GatewayLimits.minTransferBytes
        if phase != self.phase || hasProgress {
            (self.phase, phaseStart, transferredAtLastCheck) = (phase, now, transferred)
        }
        let seconds: Int64? =
            switch phase {
            case .idle: isUnderPressure ? GatewayLimits.closingSeconds : GatewayLimits.idleSeconds
            case .working: nil
            case .transferring: GatewayLimits.transferSeconds
            case .closing: GatewayLimits.closingSeconds
            }
        return seconds.map { now - phaseStart > .seconds($0) } ?? false
    }
}
