import ArgumentParser
import CommandSupport
import MonitorCommands
import Tasks
import Wire

/// `nacre -w`.
struct WatchCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "watch",
        abstract: "Show the state of the cluster, and then each new line of its log, until Ctrl-C.",
        aliases: ["-w", "--watch"])
    @OptionGroup var clientOptions: ClientOptions

    /// Returns only with an error.
    func run() async throws {
        try await clientOptions.withAdministration { monitor in
            let status: ClusterStatus = try await monitor.report("status")
            clientOptions.output.show(status) { $0.text }
            var last = try await Self.fetchRecentLog(monitor).last?.seq
            while try await Poller(every: .seconds(1)).wait() {
                for line in try await Self.fetchRecentLog(monitor) where last.map({ line.seq > $0 }) ?? true {
                    clientOptions.output.show(line) { $0.text }
                    last = line.seq
                }
            }
        }
    }

    private static func fetchRecentLog(_ monitor: Administration) async throws -> [LogReport] {
        try await monitor.report("log last", ["num": "100", "level": "debug"])
    }
}
