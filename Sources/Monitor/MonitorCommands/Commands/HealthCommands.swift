import ArgumentParser
import ClusterMap
import Glibc
import Wire

/// `health`, and the checks that administrators have muted.
enum HealthCommands {
    struct Health: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("health", "Show the health in one line; `health detail` names each problem.")
        func text(_ health: HealthReport) -> String { health.line }

        func reply(_ view: ClusterView) -> HealthReport { view.health }
    }

    struct InDetail: ClusterCommand, CommandAlias {
        typealias Handler = Health
        static let entry = CommandEntry("health detail", "Show each problem with its details.", wireCommand: "health")
    }

    struct Mute: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "health mute", "Hide a health check for a while.",
            discussion: """
                It is shown again after this time, and also if the problem gets worse, or clears and returns. With \
                --sticky, only the time counts.
                """)
        @Argument(help: "The check, such as OSD_DOWN.") var code: String
        @Argument(help: "For how long, such as 90s, 30m, 4h, 2d or 1w. Default: no end.") var ttl: String?
        @Flag(help: "Hide it for the whole time, or until `unmute`, whatever it finds.") var sticky = false

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try checkCode(code)
            let check = view.health.checks[code]
            guard check != nil || sticky else {
                throw CommandFailure(ENOENT, "\(code) is not failing now: use --sticky to mute it in advance")
            }
            let seconds = try ttl.map { text throws(CommandFailure) in try parseDuration(text) }
            if draft.records.mutes.count >= MonitorBounds.mutes,
                !draft.records.mutes.contains(where: { $0.code == code })
            {
                throw CommandFailure(
                    ENOSPC, "\(MonitorBounds.mutes) checks are muted already: unmute some with `health unmute`")
            }
            draft.setMute(
                code,
                to: HealthMute(
                    code: code, end: seconds.map { view.clocks.upperBound + $0 } ?? 0, isSticky: sticky,
                    summary: check?.summary.message ?? "", count: UInt64(check?.summary.count ?? 0)))
            return ""
        }
    }

    struct Unmute: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("health unmute", "Unmute a health check, or all of them.")
        @Argument(help: "The check. Default: all.") var code: String?
        static let wire: WireFields = ["code": .nonEmpty]

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let muted = draft.records.mutes.map(\.code)
            guard let code else {
                for code in muted { draft.setMute(code, to: nil) }
                return ""
            }
            try checkCode(code)
            guard muted.contains(code) else { return "\(code) is not muted" }
            draft.setMute(code, to: nil)
            return ""
        }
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

    /// Refuses a text that cannot name a check.
    private static func checkCode(_ code: String) throws(CommandFailure) {
        let isName = code.utf8.allSatisfy {
            (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains($0) || $0 == UInt8(ascii: "_")
        }
        guard isName, code.utf8.count <= 64 else {
            throw CommandFailure(
                EINVAL, "'\(Text.short(code))' is not a health check: `health detail` lists the failing ones")
        }
    }
}
