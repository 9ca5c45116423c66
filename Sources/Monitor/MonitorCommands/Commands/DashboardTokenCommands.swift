import Authentication
import Glibc
import Wire

/// `dashboard token …`. The monitors get only the hash of a token, in the input file.
enum DashboardTokenCommands {
    struct Create: ChangeHandler {
        var name: String
        var entity: String?
        var expires: String?
        var input = CommandInput()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try DashboardCommands.requireAuthentication(draft)
            try draft.require(.dashboardTokens)
            let hash = String(input.bytes), (records, now) = (draft.records, view.wallSeconds)
            guard hash.utf8.count == 64, hash.allSatisfy(\.isHexDigit) else {
                throw CommandFailure(EINVAL, "the input is not the SHA-256 of a token")
            }
            let entity = try owner(in: records)
            let lifetime = try expires.map { text throws(CommandFailure) in try HealthCommands.parseDuration(text) }
            let valid = records.validTokens(now: now), message = "the token \(name) has the rights of \(entity)"
            // The sender may have missed the first reply.
            if records[MonitorRecords.dashboardTokenKey(hash)] != nil { return CommandResult(message) }
            guard !valid.contains(where: { $0.name == name }) else {
                throw CommandFailure(EEXIST, "there is a token '\(name)' already: choose another name")
            }
            guard valid.count(where: { $0.entity == entity.text }) < MonitorBounds.dashboardTokens else {
                throw CommandFailure(
                    ENOSPC, "\(entity) has \(MonitorBounds.dashboardTokens) tokens, which is the limit: remove one")
            }
            draft.removeDashboardTokens { records.key(of: $0, now: now) == nil }
            let token = DashboardToken(
                name: name, entity: entity.text, created: now, expires: lifetime.map { now + $0 },
                keyMark: records.keyChecksum(of: entity.text))
            try draft.store(token, at: MonitorRecords.dashboardTokenKey(hash))
            return CommandResult(message)
        }

        private func owner(in records: MonitorRecords) throws(CommandFailure) -> EntityName {
            let parts = name.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
            for part in parts { try DashboardCommands.checkName(part, of: "a token") }
            guard parts.count > 1 else { return try DashboardCommands.client(entity ?? "client.\(name)", in: records) }
            let user = try DashboardCommands.existingUser(parts[0], in: records)
            guard entity ?? user.entity == user.entity else {
                throw CommandFailure(
                    EINVAL, "a token of \(user.name) has the rights of \(user.entity): name no other key")
            }
            return try DashboardCommands.client(user.entity, in: records)
        }
    }

    struct Remove: ChangeHandler {
        var name: String

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard draft.records.dashboardTokens.contains(where: { $0.token.name == name }) else {
                throw CommandFailure(ENOENT, "there is no token '\(Text.short(name))'")
            }
            draft.removeDashboardTokens { $0.name == name }
            return "removed the token \(name)"
        }
    }

    struct List: ReportHandler {
        func reply(_ view: ClusterView) -> [DashboardToken] { view.records.validTokens(now: view.wallSeconds) }
    }
}
