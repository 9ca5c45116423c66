import Authentication
import ClusterMap
import CommandSupport
import Glibc
import MonitorCommands
import Tasks
import Wire

/// A host that has joined with a token, but has not yet revoked the invitation. Until then, all steps can be repeated
/// with the same token. Once the directory records the cluster's addresses, they can also be repeated without it.
package struct JoiningHost: Sendable {
    private let name: EntityName
    private let directory: String

    /// How many seconds `end` keeps trying to reach the monitors, which may be electing a leader.
    private static let timeLimit = 30

    /// Joins with a token, and stores the key and the membership in the directory.
    package init(token: String, in directory: String) async throws(CommandError) {
        guard let invitation = Invitation(token: token) else {
            throw CommandError(
                errno: EINVAL, "--join has no whole token: copy the command that `nacre auth invite` shows, to its end")
        }
        name = invitation.invitee
        self.directory = directory
        let existing = try Membership(in: directory)
        // The token may be used up already, if the host was stopped after the join was complete.
        if existing?.invitee == name.text { return }
        let connection = try await Self.connect(invitation)
        let reply: Result<(EntityReport, OSDMap), CommandError>
        do throws(CommandError) {
            let silent = Administration(monitor: connection, output: Output(format: .json, isPretty: false) { _ in })
            let report: EntityReport = try await silent.report("auth join", ["entity": name.text])
            reply = .success((report, try await connection.map()))
        } catch {
            reply = .failure(error)
        }
        await connection.close()
        let (report, map) = try reply.get()
        if let cluster = existing?.cluster, cluster != map.cluster {
            throw CommandError(
                errno: EEXIST,
                "the directory \(directory) belongs to cluster \(cluster), the token to \(map.cluster): join with another "
                    + "directory")
        }
        guard let administrator = report.entry else {
            throw CommandError(errno: EPROTO, "the monitor sent a key that cannot be read")
        }
        try Membership.keep(administrator, in: directory)
        var member = existing ?? Membership(monitors: invitation.monitors, cluster: map.cluster)
        member.monitors = map.monitors.isEmpty ? invitation.monitors : map.monitors.map(\.endpoint)
        (member.cluster, member.invitee, member.isInvited) = (map.cluster, name.text, true)
        try member.save(in: directory)
    }

    /// Resumes an interrupted join without the token; nil for a host that has finished joining.
    package init?(unfinishedIn directory: String) throws(CommandError) {
        guard let member = try Membership(in: directory), member.isInvited,
            let name = member.invitee.flatMap({ EntityName($0) })
        else { return nil }
        (self.name, self.directory) = (name, directory)
    }

    private static func connect(_ invitation: Invitation) async throws(CommandError) -> ClusterConnection {
        let entry = Keyring.Entry(name: invitation.invitee, secret: invitation.secret)
        do throws(CommandError) {
            return try await .open(monitors: invitation.monitors, key: KeySource(entry), timeoutSeconds: 10)
        } catch {
            guard error.errno == EACCES else { throw error }
            throw CommandError(
                errno: EACCES,
                "the cluster does not know this token: it was used, or has expired. `nacre auth invite` on a "
                    + "host of the cluster gives another")
        }
    }

    /// Revokes the token, once the host is running.
    package func end(monitors: [Endpoint], key: KeySource) async throws(CommandError) {
        let poller = Poller(every: .milliseconds(500), timeout: .seconds(Self.timeLimit))
        try await poller.retry(on: ETIMEDOUT) { try await revokeInvitation(monitors, key) }
        try Membership.change(in: directory) { $0.isInvited = false }
    }

    private func revokeInvitation(_ monitors: [Endpoint], _ key: KeySource) async throws(CommandError) {
        let connection = try await ClusterConnection.open(monitors: monitors, key: key, timeoutSeconds: 10)
        let result: Result<Void, CommandError>
        do throws(CommandError) {
            let reply = try await connection.send(["auth", "rm"], ["entity": name.text], .empty)
            result = reply.errno == 0 ? .success(()) : .failure(CommandError(errno: reply.errno, reply.message))
        } catch {
            result = .failure(error)
        }
        await connection.close()
        try result.get()
    }
}
