import ArgumentParser
import ClusterMap
import Glibc
import Wire

/// `log`, `log last`: the cluster log.
enum LogCommands {
    struct Write: ClusterCommand, CommandAlias {
        typealias Handler = Append
        static let entry = CommandEntry("log write", "Write a line into the cluster's log.", wireCommand: "log")
        @Argument(help: "The line.") var text: [String]
        static let wire: WireFields = ["text": "logtext"]
    }

    struct Append: ChangeHandler {
        var text: String
        static let wire: WireFields = ["text": "logtext"]

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard text.utf8.count <= MonitorBounds.line else {
                throw CommandFailure(
                    EINVAL, "the text has \(text.utf8.count) bytes: give a line of \(MonitorBounds.line) at most")
            }
            guard text == Text.clean(text) else {
                throw CommandFailure(EINVAL, "the text has control characters: remove them")
            }
            draft.log(LogLine(seconds: view.wallSeconds, monitor: "", level: .info, text: text), in: .cluster)
            return ""
        }
    }

    struct Last: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "log last", "Show the newest lines of the cluster's log: OSDs that come and go, and health changes.",
            discussion: "The channel `audit` shows who changed what.")
        @Argument(help: "How many lines. Default: 20.") var number: NumberArgument<UInt64>?
        @Argument(help: "The lowest level to show: debug, info, warn or error. Default: info.")
        var level: String?
        @Argument(help: "cluster, audit, or * for both. Default: cluster.") var channel: String?
        func text(_ lines: [LogReport]) -> String { lines.map { $0.text + "\n" }.joined() }

        func reply(_ view: ClusterView) throws(CommandFailure) -> [LogReport] {
            let count = try number?.value(in: 1...2 * MonitorBounds.logLines) ?? 20
            let argument = level ?? LogLine.Level.info.name
            guard let level = LogLine.Level.allCases.first(where: { $0.name == argument }) else {
                throw CommandFailure(
                    EINVAL, "there is no level '\(Text.short(argument))': give debug, info, warn or error")
            }
            let name = channel ?? LogLine.Channel.cluster.rawValue
            let channels = LogLine.Channel.allCases.filter { name == "*" || $0.rawValue == name }
            guard !channels.isEmpty else {
                throw CommandFailure(EINVAL, "there is no channel '\(Text.short(name))': give cluster, audit or *")
            }
            var lines: [(channel: LogLine.Channel, line: LogLine)] = []
            for channel in channels {
                let found = channel == .cluster ? view.clusterLog : view.records.log(channel)
                lines += found.filter { $0.level.rawValue >= level.rawValue }.map { (channel, $0) }
            }
            // The lines of each channel are in order already.
            if channels.count > 1 {
                lines.sort { ($0.line.seconds, $0.line.number) < ($1.line.seconds, $1.line.number) }
            }
            return lines.suffix(Int(count)).map { LogReport($0.line, in: $0.channel, map: view.map) }
        }
    }
}

extension MapDraft {
    /// Writes a line of this monitor into the cluster's log.
    mutating func log(_ text: String, level: LogLine.Level, _ view: ClusterView) {
        log(LogLine(seconds: view.wallSeconds, monitor: view.identity.name, level: level, text: text), in: .cluster)
    }
}

extension ClusterView {
    /// All lines of the cluster channel, including those that are not committed yet.
    fileprivate var clusterLog: [LogLine] {
        var found = records.log(.cluster)
        var next = (found.last?.number).map { $0 + 1 } ?? 0
        for var line in lines {
            line.number = next
            next += 1
            found.append(line)
        }
        return found
    }

    /// The newest `count` lines of level info or higher.
    func newestLines(_ count: Int) -> [LogReport] {
        clusterLog.filter { $0.level.rawValue >= LogLine.Level.info.rawValue }.suffix(count).map {
            LogReport($0, in: .cluster, map: map)
        }
    }
}
