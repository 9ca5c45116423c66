import ArgumentParser
import ClusterMap
import Glibc
import Wire

/// `health`, and the checks that administrators have muted.
enum HealthCommands {
    struct Health: ClusterCommand {
        typealias Reply = HealthReport
        static let entry = CommandEntry(
            "health", "Show the health in one line; `health detail` names each problem.", .read(health))
        func text(_ health: HealthReport) -> String { health.line }
    }

    struct InDetail: ClusterCommand {
        typealias Reply = HealthReport
        static let entry = CommandEntry(
            "health detail", "Show each problem with its details.", wireCommand: "health", .read(health))
    }

    static func health(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        CommandResult(view.health)
    }

    struct Mute: ClusterCommand {
        static let entry = CommandEntry(
            "health mute", "Hide a health check for a while.",
            discussion: """
                It is shown again after this time, and also if the problem gets worse, or clears and returns. With \
                --sticky, only the time counts.
                """, .change(mute))
        @Argument(help: "The check, such as OSD_DOWN.") var code: String
        @Argument(help: "For how long, such as 90s, 30m, 4h, 2d or 1w. Default: no end.") var ttl: String?
        @Flag(help: "Hide it for the whole time, or until `unmute`, whatever it finds.") var sticky = false
        var arguments: [String: String] {
            ["code": code].merging(ttl.map { ["ttl": $0] } ?? [:]) { $1 }.adding("sticky", if: sticky)
        }
    }

    static func mute(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        let code = try arguments.healthCheckCode()
        let isSticky = arguments.flag("sticky")
        let check = view.health.checks[code]
        guard check != nil || isSticky else {
            throw CommandFailure(ENOENT, "\(code) is not failing now: use --sticky to mute it in advance")
        }
        let seconds = try arguments.optional("ttl").map { text throws(CommandFailure) in try Self.parseDuration(text) }
        if draft.records.mutes.count >= MonitorBounds.mutes, !draft.records.mutes.contains(where: { $0.code == code }) {
            throw CommandFailure(
                ENOSPC, "\(MonitorBounds.mutes) checks are muted already: unmute some with `health unmute`")
        }
        draft.setMute(
            code,
            to: HealthMute(
                code: code, end: seconds.map { view.clocks.upperBound + $0 } ?? 0, isSticky: isSticky,
                summary: check?.summary.message ?? "", count: UInt64(check?.summary.count ?? 0)))
        return CommandResult("")
    }

    struct Unmute: ClusterCommand {
        static let entry = CommandEntry(
            "health unmute", "Unmute a health check, or all of them.", .change(unmute))
        @Argument(help: "The check. Default: all.") var code: String?
        var arguments: [String: String] { code.map { ["code": $0] } ?? [:] }
    }

    static func unmute(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        let muted = draft.records.mutes.map(\.code)
        guard arguments.optional("code") != nil else {
            for code in muted { draft.setMute(code, to: nil) }
            return CommandResult("")
        }
        let code = try arguments.healthCheckCode()
        guard muted.contains(code) else { return CommandResult("\(code) is not muted") }
        draft.setMute(code, to: nil)
        return CommandResult("")
    }

    /// Parses a duration with a unit; a plain number is in seconds.
    static func parseDuration(_ text: String) throws(CommandFailure) -> UInt64 {
        let digits = text.prefix { $0.isASCII && $0.isNumber }
        let units: [String: UInt64] = [
            "": 1, "s": 1, "sec": 1, "m": 60, "min": 60, "h": 3600, "hr": 3600, "d": 86400, "w": 604_800,
        ]
        guard let number = UInt64(digits), number > 0, let unit = units[String(text.dropFirst(digits.count))],
            case let (seconds, overflow) = number.multipliedReportingOverflow(by: unit), !overflow,
            seconds <= BlocklistCommands.longest
        else {
            throw CommandFailure(
                EINVAL, "'\(Text.short(text))' is not a duration: give seconds, or a number with m, h, d or w")
        }
        return seconds
    }
}

extension CommandArguments {
    /// The name of a check.
    fileprivate func healthCheckCode() throws(CommandFailure) -> String {
        let code = try required("code")
        let isName = code.utf8.allSatisfy {
            (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains($0) || $0 == UInt8(ascii: "_")
        }
        guard isName, code.utf8.count <= 64 else {
            throw CommandFailure(
                EINVAL, "'\(Text.short(code))' is not a health check: `health detail` lists the failing ones")
        }
        return code
    }
}
