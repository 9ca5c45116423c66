import Authentication
import ClusterMap
import Glibc
import Wire

/// `dashboard …`. Secrets arrive in the input file, because the audit log shows arguments. No command returns them.
enum DashboardCommands {
    /// Settings without a private key keep the stored certificate.
    struct Enable: ChangeHandler {
        var input = CommandInput()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try requireAuthentication(draft)
            try requireSize(of: input)
            var settings = try input.decode(DashboardSettings.self)
            if settings.trustedProxies != nil { try draft.require(.dashboardProxies) }
            if settings.certificate.privateKey.isEmpty {
                guard let stored = draft.records.dashboard.settings else {
                    throw CommandFailure(EINVAL, "the dashboard has no certificate yet: give one with its private key")
                }
                settings.certificate = stored.certificate
            }
            try draft.store(DashboardStatus(isEnabled: true, settings: settings), at: MonitorRecords.dashboardKey)
            return "the dashboard is enabled"
        }
    }

    /// Replaces the certificate, and nothing else.
    struct Renew: ChangeHandler {
        var input = CommandInput()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try requireSize(of: input)
            var status = draft.records.dashboard
            let certificate = try input.decode(DashboardCertificate.self)
            guard status.settings != nil, !certificate.privateKey.isEmpty else {
                throw CommandFailure(EINVAL, "a renewal needs a dashboard that has been enabled, and a private key")
            }
            status.settings?.certificate = certificate
            try draft.store(status, at: MonitorRecords.dashboardKey)
            return "the dashboard has a new certificate"
        }
    }

    struct Disable: ChangeHandler {
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            if let settings = draft.records.dashboard.settings {
                try draft.store(DashboardStatus(isEnabled: false, settings: settings), at: MonitorRecords.dashboardKey)
            }
            return "the dashboard is disabled"
        }
    }

    struct Get: ReportHandler {
        func reply(_ view: ClusterView) -> DashboardStatus {
            var status = view.records.dashboard
            status.settings?.certificate.privateKey = ""
            return status
        }
    }

    private static func requireSize(of input: CommandInput) throws(CommandFailure) {
        guard input.bytes.count > MonitorBounds.dashboardSettings else { return }
        throw CommandFailure(
            EFBIG,
            "the certificate and its key exceed \(MonitorBounds.dashboardSettings >> 10) KiB: give a shorter chain")
    }

    static func requireAuthentication(_ draft: MapDraft) throws(CommandFailure) {
        try draft.require(.dashboard)
        guard draft.records.requiresAuth else {
            throw CommandFailure(EPERM, "users of the dashboard have the rights of keys: run `nacre auth enable` first")
        }
    }

    // MARK: Users

    /// The input is the hash of the password.
    struct SetUser: ChangeHandler {
        var name: String
        var entity: String?
        var input = CommandInput()
        /// A level that has no dashboard is reported first.
        static let wire: WireFields = ["name": .mayBeEmpty]

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try requireAuthentication(draft)
            try checkName(name)
            let known = draft.records.dashboardUser(name)
            let entity = try client(entity ?? known?.entity ?? "client.\(name)", in: draft.records)
            guard (1...MonitorBounds.passwordHash).contains(input.bytes.count) else {
                throw CommandFailure(EINVAL, "the hash of a password has 1 to \(MonitorBounds.passwordHash) bytes")
            }
            guard known != nil || draft.records.dashboardUsers.count < MonitorBounds.dashboardUsers else {
                throw CommandFailure(
                    ENOSPC, "the dashboard has \(MonitorBounds.dashboardUsers) users, which is the limit: remove one")
            }
            let user = DashboardUser(name: name, entity: entity.text, passwordHash: String(input.bytes))
            try draft.store(user, at: MonitorRecords.dashboardUserKey(name))
            draft.removeDashboardTokens { $0.user == name && $0.entity != entity.text }
            return "\(name) can log in, with the rights of \(entity)"
        }
    }

    /// The input has the old hash and the new one, on two lines. An administrator may have changed the user meanwhile.
    struct ChangePassword: ChangeHandler {
        var name: String
        var input = CommandInput()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            var user = try existingUser(name, in: draft.records)
            let hashes = String(input.bytes).split(separator: "\n").map(String.init)
            guard hashes.count == 2, hashes[1].utf8.count <= MonitorBounds.passwordHash else {
                throw CommandFailure(EINVAL, "the input is not a pair of hashes")
            }
            guard hashes.contains(user.passwordHash) else {
                throw CommandFailure(ESTALE, "the password of \(name) has just been changed: log in again")
            }
            user.passwordHash = hashes[1]
            try draft.store(user, at: MonitorRecords.dashboardUserKey(name))
            return "\(name) has a new password"
        }
    }

    struct RemoveUser: ChangeHandler {
        var name: String

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            _ = try existingUser(name, in: draft.records)
            draft.removeDashboardTokens { $0.user == name }
            draft.setRecord(MonitorRecords.dashboardUserKey(name), to: nil)
            return "removed the user \(name)"
        }
    }

    struct ListUsers: ReportHandler {
        func reply(_ view: ClusterView) -> [DashboardUserReport] {
            view.records.dashboardUsers.map {
                DashboardUserReport(
                    name: $0.name, entity: $0.entity, caps: view.records.key(of: $0)?.capabilities ?? [:])
            }
        }
    }

    static func existingUser(_ name: String, in records: MonitorRecords) throws(CommandFailure) -> DashboardUser {
        try checkName(name)
        guard let user = records.dashboardUser(name) else {
            throw CommandFailure(ENOENT, "the dashboard has no user '\(name)': see `nacre dashboard user ls`")
        }
        return user
    }

    static func client(_ text: String, in records: MonitorRecords) throws(CommandFailure) -> EntityName {
        guard text.hasPrefix("client."), let entity = EntityName(text) else {
            throw CommandFailure(EINVAL, "'\(Text.short(text))' is not a client: give an entity such as client.admin")
        }
        _ = try records.existingEntity(entity)
        return entity
    }

    static func checkName(_ name: String, of thing: String = "a user") throws(CommandFailure) {
        if name.isEmpty { throw .missing("name") }
        guard name.utf8.count <= 64,
            name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "._-@".contains($0)) })
        else {
            throw CommandFailure(
                EINVAL, "'\(Text.short(name))' is not a name for \(thing): give up to 64 of a-z, A-Z, 0-9 and . _ - @")
        }
    }
}
