import ClusterMap
import Protocol
import Wire

/// Notices hosts that do not answer, and reaches them soon after they are back. Only initiators do this.
extension MessengerCore {
    /// See `Messenger.transportState`.
    public func transportState(of session: SessionID) -> TransportState? {
        sessions[session.key]?.connection.flatMap { shell.transportState(ofConnection: $0.id) }
    }

    /// See `Messenger.isHostSilent`.
    public func isHostSilent(_ session: SessionID) -> Bool {
        guard let link = sessions[session.key], link.host.isSilent else { return false }
        // The host may have answered since the last check.
        return link.connection == nil || transportState(of: session) == .connecting
    }

    /// See `Messenger.isBlocked`.
    package func isBlocked(_ session: SessionID) -> Bool {
        isHostSilent(session) || sessions[session.key]?.host.isStuck == true
    }

    /// The timer of `scheduleHostCheck` has fired.
    public func checkHosts() {
        isHostCheckScheduled = false
        // The owner may close any session in its callback.
        for link in sessions.all where link.isInitiator && link.host.isEnabled && sessions[link.id.key] === link {
            scheduleHostCheck()
            checkHost(of: link)
        }
    }

    func scheduleHostCheck() {
        guard !isHostCheckScheduled else { return }
        isHostCheckScheduled = true
        shell.scheduleHostCheck(milliseconds: Int(MessengerLimits.hostCheckMilliseconds))
    }

    private func checkHost(of link: Link) {
        // A monitor sends maps without being asked, so even an idle session depends on its host.
        let isAlwaysNeeded = link.openConnection == nil || link.peer?.entity.service == .monitor
        guard link.connection != nil || link.host.isSilent || link.host.awaitsAnswer,
            link.host.beginCheck(of: link.session, isAlwaysNeeded: isAlwaysNeeded)
        else { return }
        guard let state = link.connection == nil ? .connecting : transportState(of: link.id) else {
            link.host.isEnabled = false
            return link.host.reset()
        }
        switch link.host.endCheck(state, timeout: deadHostSeconds * 1000) {
        case nil: break
        case .probe:
            guard let connection = link.openConnection else { return }
            write(.acknowledgement, on: connection, acknowledged: link.session.takeAcknowledgement())
        case .reconnect: reconnect(link, isConnecting: state == .connecting)
        }
    }

    private func reconnect(_ link: Link, isConnecting: Bool) {
        guard case .initiator(let endpoint, let expected) = link.role else { return }
        guard let connection = link.connection else {
            if rejectionReason(toDialing: endpoint, expected) == nil { dial(link, endpoint) }
            return
        }
        guard isConnecting else {
            link.host.recordClosing(of: link.session)
            return failConnection(connection, .timedOut)
        }
        shell.redial(connection.id, to: endpoint, milliseconds: Int(deadHostSeconds) * 500)
    }
}
