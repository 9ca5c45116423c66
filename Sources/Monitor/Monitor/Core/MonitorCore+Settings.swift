import Protocol
import Wire

/// Sends daemons and clients their settings. This is a separate message, which only subscribed sessions receive.
extension MonitorCore {
    /// The command with which daemons and clients subscribe to their settings.
    static var followConfigCommand: [String] { ["config", "follow"] }

    /// Sends a session its settings, now and after every change.
    func subscribeToSettings(_ request: CommandRequest, from id: SessionID) {
        process.send(.commandReply(CommandReply(number: request.number, errno: 0, message: "")), to: id)
        sessions.markSubscribedToSettings(id)
        sendSettings(to: id)
    }

    /// Sends changed settings to their subscribers.
    func sendSettings() {
        for id in sessions.settingsSubscribers { sendSettings(to: id) }
    }

    private func sendSettings(to id: SessionID) {
        guard let session = sessions[id] else { return }
        let settings = records.settings(for: session.peer.settingTarget)
        guard session.settings != settings else { return }
        sessions.recordSentSettings(id, settings)
        process.send(.settings(settings), to: id)
    }

    /// The down-out interval in milliseconds. A setting for all monitors takes precedence over this monitor's startup
    /// options.
    var downOut: UInt64 { records.number(.downOutInterval).map { $0 * 1000 } ?? times.downOut }
}

extension MonitorPeer {
    /// The target whose settings apply to this peer.
    fileprivate var settingTarget: SettingTarget {
        let name = osd.map { "\($0)" } ?? authenticatedPeer?.entity ?? "client"
        guard let target = SettingTarget(name) ?? SettingTarget("client") else {
            preconditionFailure("there are clients")
        }
        return target
    }
}
