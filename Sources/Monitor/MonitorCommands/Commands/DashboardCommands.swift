import Authentication
import ClusterMap
import Glibc
import Wire

/// `dashboard …`. Secrets arrive in the input file, because the audit log shows arguments. No command returns them.
enum DashboardCommands {
    /// Settings without a private key keep the stored certificate.
    static func enable(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        try requireAuthentication(draft)
        guard arguments.input.count <= MonitorBounds.dashboardSettings else {
            throw CommandFailure(
                EFBIG,
                "the certificate and its key exceed \(MonitorBounds.dashboardSettings >> 10) KiB: give a shorter chain")
        }
        var settings = try arguments.decodeInput(DashboardSettings.self)
        if settings.certificate.privateKey.isEmpty {
            guard let stored = draft.records.dashboard.settings else {
                throw CommandFailure(EINVAL, "the dashboard has no certificate yet: give one with its private key")
            }
            settings.certificate = stored.certificate
        }
        try draft.store(DashboardStatus(isEnabled: true, settings: settings), at: MonitorRecords.dashboardKey)
        return CommandResult("the dashboard is enabled")
    }

    static func disable(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        if let settings = draft.records.dashboard.settings {
            try draft.store(DashboardStatus(isEnabled: false, settings: settings), at: MonitorRecords.dashboardKey)
        }
        return CommandResult("the dashboard is disabled")
    }

    static func get(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        var status = view.records.dashboard
        status.settings?.certificate.privateKey = ""
        return CommandResult(status)
    }

    private static func requireAuthentication(_ draft: MapDraft) throws(CommandFailure) {
        try draft.require(.dashboard)
        guard draft.records.requiresAuth else {
            throw CommandFailure(EPERM, "users of the dashboard have the rights of keys: run `nacre auth enable` first")
        }
    }

    // MARK: Users

    /// The input is the hash of the password.
    static func setUser(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        try requireAuthentication(draft)
        let name = try userName(arguments), known = draft.records.dashboardUser(name)
        let text = arguments.optional("entity") ?? known?.entity ?? "client.\(name)"
        guard text.hasPrefix("client."), let entity = EntityName(text) else {
            throw CommandFailure(EINVAL, "'\(Text.short(text))' is not a client: give an entity such as client.admin")
        }
        _ = try draft.records.existingEntity(entity)
        guard (1...MonitorBounds.passwordHash).contains(arguments.input.count) else {
            throw CommandFailure(EINVAL, "the hash of a password has 1 to \(MonitorBounds.passwordHash) bytes")
        }
        guard known != nil || draft.records.dashboardUsers.count < MonitorBounds.dashboardUsers else {
            throw CommandFailure(
                ENOSPC, "the dashboard has \(MonitorBounds.dashboardUsers) users, which is the limit: remove one")
        }
        let user = DashboardUser(name: name, entity: entity.text, passwordHash: String(arguments.input))
        try draft.store(user, at: MonitorRecords.dashboardUserKey(name))
        return CommandResult("\(name) can log in, with the rights of \(entity)")
    }

    static func removeUser(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        let name = try userName(arguments)
        guard draft.records.dashboardUser(name) != nil else {
            throw CommandFailure(ENOENT, "the dashboard has no user '\(name)': see `nacre dashboard user ls`")
        }
        draft.setRecord(MonitorRecords.dashboardUserKey(name), to: nil)
        return CommandResult("removed the user \(name)")
    }

    static func listUsers(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        CommandResult(
            view.records.dashboardUsers.map {
                DashboardUserReport(
                    name: $0.name, entity: $0.entity, caps: view.records.key(of: $0)?.capabilities ?? [:])
            })
    }

    private static func userName(_ arguments: CommandArguments) throws(CommandFailure) -> String {
        let name = try arguments.required("name")
        guard name.utf8.count <= 64,
            name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "._-@".contains($0)) })
        else {
            throw CommandFailure(
                EINVAL, "'\(Text.short(name))' is not a name for a user: give up to 64 of a-z, A-Z, 0-9 and . _ - @")
        }
        return name
    }

    // MARK: The audit log

    static func audit(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        try draft.require(.dashboard)
        let entry = try arguments.decodeInput(AuditEntry.self)
        func cut(_ text: String) -> String { Text.clean(String(text.unicodeScalars.prefix(MonitorBounds.line))) }
        var line = LogLine(
            seconds: view.wallSeconds, monitor: view.identity.name, level: entry.isFailure ? .warning : .info,
            text: "from='\(cut(entry.address))' user='\(cut(entry.user))' entity='\(cut(entry.entity))' "
                + "cmd='\(cut(entry.command))': \(cut(entry.outcome))")
        line.user = cut(entry.user)
        line.pool = entry.pool.flatMap { draft.map.pool(named: $0)?.id }
        line.namespace = entry.namespace.flatMap { $0.isEmpty ? nil : Name(cut($0.text)) }
        draft.log(line, in: .audit)
        return CommandResult(line.text)
    }
}
