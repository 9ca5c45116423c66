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
            guard input.bytes.count <= MonitorBounds.dashboardSettings else {
                throw CommandFailure(
                    EFBIG,
                    "the certificate and its key exceed \(MonitorBounds.dashboardSettings >> 10) KiB: give a shorter chain"
                )
            }
            var settings = try input.decode(DashboardSettings.self)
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

    private static func requireAuthentication(_ draft: MapDraft) throws(CommandFailure) {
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
            try checkUserName(name)
            let known = draft.records.dashboardUser(name)
            let text = entity ?? known?.entity ?? "client.\(name)"
            guard text.hasPrefix("client."), let entity = EntityName(text) else {
                throw CommandFailure(
                    EINVAL, "'\(Text.short(text))' is not a client: give an entity such as client.admin")
            }
            _ = try draft.records.existingEntity(entity)
            guard (1...MonitorBounds.passwordHash).contains(input.bytes.count) else {
                throw CommandFailure(EINVAL, "the hash of a password has 1 to \(MonitorBounds.passwordHash) bytes")
            }
            guard known != nil || draft.records.dashboardUsers.count < MonitorBounds.dashboardUsers else {
                throw CommandFailure(
                    ENOSPC, "the dashboard has \(MonitorBounds.dashboardUsers) users, which is the limit: remove one")
            }
            let user = DashboardUser(name: name, entity: entity.text, passwordHash: String(input.bytes))
            try draft.store(user, at: MonitorRecords.dashboardUserKey(name))
            return "\(name) can log in, with the rights of \(entity)"
        }
    }

    struct RemoveUser: ChangeHandler {
        var name: String

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try checkUserName(name)
            guard draft.records.dashboardUser(name) != nil else {
                throw CommandFailure(ENOENT, "the dashboard has no user '\(name)': see `nacre dashboard user ls`")
            }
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

    private static func checkUserName(_ name: String) throws(CommandFailure) {
        if name.isEmpty { throw .missing("name") }
        guard name.utf8.count <= 64,
            name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "._-@".contains($0)) })
        else {
            throw CommandFailure(
                EINVAL, "'\(Text.short(name))' is not a name for a user: give up to 64 of a-z, A-Z, 0-9 and . _ - @")
        }
    }
}
