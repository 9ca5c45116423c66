import Authentication
import ClusterMap
import Glibc
import Protocol
import Wire

/// How another host joins: it gets a key that is valid for one hour, and only permits fetching the administrator's key.
/// A host that has joined removes the invitation. A host whose attempt failed can try again.
enum InvitationCommands {
    struct Invite: ClusterCommand, ChangeHandler {
        typealias Reply = InvitationReport
        static let entry = CommandEntry(
            "auth invite", "Show the command with which another host joins the cluster, within an hour.")
        var isSecret: Bool { true }

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard draft.records.requiresAuth else {
                throw CommandFailure(
                    EINVAL, "authentication is not enabled, so no other host may join: `nacre auth enable`")
            }
            let address = view.identity.endpoint
            guard !address.isLoopback else {
                throw CommandFailure(
                    EINVAL,
                    "other hosts cannot reach the monitor at \(address): start it with an address of this host's network"
                )
            }
            let now = view.clocks.lowerBound
            draft.removeExpiredInvitations(at: now)
            let secret = view.newSecret()
            let number = view.unguessableHex(bytes: 4)
            guard let name = EntityName(Invitation.prefix + number) else {
                preconditionFailure("a guest cannot be called \(number)")
            }
            try draft.createEntity(
                Keyring.Entry(
                    name: name, secret: secret, capabilities: ["mon": "allow command \"auth join\" with entity=\(name)"]
                ))
            let addresses = view.map.monitors.map(\.endpoint)
            let invitation = Invitation(
                monitors: addresses.isEmpty ? [address] : addresses, invitee: name, secret: secret)
            return CommandResult(InvitationReport(token: invitation.token, seconds: Invitation.seconds))
        }
    }

    /// Gives an invited host the administrator's key, which makes it part of the cluster.
    struct Join: ReportHandler {
        var entity: String

        func reply(_ view: ClusterView) throws(CommandFailure) -> EntityReport {
            let invitee = try view.records.existingEntity(EntityName(typed: entity))
            guard invitee.name.isInvited, invitee.isStillInvited(at: view.clocks.lowerBound) else {
                throw CommandFailure(
                    ETIMEDOUT, "the invitation has expired: `nacre auth invite` on a host of the cluster gives another")
            }
            return EntityReport(try view.records.existingEntity(.administrator))
        }
    }

    /// Returns the bootstrap state for the monitor of a newly joined host. The monitor gets a vote automatically as
    /// soon as there are enough monitors. Machines may share a name, and only the monitor's address tells them apart.
    /// So the monitor may get another name, and its key is for that name.
    struct JoinMonitor: ChangeHandler {
        var name: String
        /// Older programs do not send it. Without it, a host that returns is identified by its name.
        var address: String?
        var place: [String]
        var always = false

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let others = view.quorum.filter(\.isReady)
            guard
                always || others.count < ClusterView.maxAutomaticMonitors || HostLocation.lacksMonitor(at: place, view)
            else {
                throw CommandFailure(EEXIST, "there are \(others.count) monitors, which is enough")
            }
            func isTaken(_ name: String) -> Bool {
                if let waiting = draft.records[MonitorRecords.joiningMonitorKey(name)], waiting != Bytes(address ?? "")
                {
                    return true
                }
                return view.quorum.contains { other in
                    other.monitor.name == name && address.map { $0 != "\(other.monitor.endpoint)" } ?? other.isReady
                }
            }
            var (name, number) = (name, 2)
            while isTaken(name) { (name, number) = ("\(self.name)-\(number)", number + 1) }
            let bootstrapState = try MonCommands.Bootstrap(name: name).apply(to: &draft, view)
            draft.setRecord(MonitorRecords.joiningMonitorKey(name), to: Bytes(address ?? ""))
            return bootstrapState
        }
    }
}

extension ClusterView {
    /// Random bytes as hexadecimal digits.
    func unguessableHex(bytes count: Int) -> String {
        unguessable(count).array.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }
}
