import ArgumentParser
import CommandSupport
import MonitorCommands

/// `nacre report`.
struct ReportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "report", abstract: "Show everything about the cluster as JSON, or collect it for a bug report.",
        discussion: """
            A bundle has the state of the cluster, and the configuration, logs and crash reports of this host. It has no \
            keys and no stored data, but it has names and addresses. Run the command as root, on each host with a problem.
            """)

    @Option(help: ArgumentHelp("Write a .tar.gz archive for a bug report.", valueName: "file")) var bundle: String?
    @OptionGroup var report: MonitorCommandAdapter<CephDaemonReports.WholeReport>

    func validate() throws {
        if bundle != nil, report.output != nil { throw ValidationError("--bundle names the file: leave out -o") }
    }

    func run() async throws {
        guard let bundle else { return try await report.run() }
        var collected = try ReportBundle(bundle)
        do {
            try await report.clientOptions.withCluster { connection in
                await collected.addCluster(connection.silent)
                let pools = try await connection.map().namedPools.map(\.name.text)
                collected.addPools(pools, options: report.clientOptions.connectionArguments)
            }
        } catch {
            // A report is most needed when the monitors do not answer.
            collected.recordMissing("the state of the cluster", "\(error)")
        }
        collected.addHost()
        try collected.write()
        for line in collected.missing { report.clientOptions.output.printMessage(line) }
        report.clientOptions.output.printMessage("wrote \(bundle)")
    }
}
