import ArgumentParser
import Daemons

struct S3Command: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "s3", abstract: "Not in this build: `tools/quickstart --all` adds S3 and Swift.")
    @Argument(parsing: .captureForPassthrough, help: .hidden) var words: [String] = []
    func run() throws { throw FurtherServices.missing("S3") }
}

struct BackupCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup", abstract: "Not in this build: `tools/quickstart --all` adds backups.")
    @Argument(parsing: .captureForPassthrough, help: .hidden) var words: [String] = []
    func run() throws { throw FurtherServices.missing("backups") }
}

struct CSICommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "csi", abstract: "Not in this build: `tools/quickstart --all` adds volumes for Kubernetes.")
    @Argument(parsing: .captureForPassthrough, help: .hidden) var words: [String] = []
    func run() throws { throw FurtherServices.missing("Kubernetes") }
}

struct DashboardCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "dashboard", abstract: "Not in this build: `tools/quickstart --all` adds the dashboard.")
    @Argument(parsing: .captureForPassthrough, help: .hidden) var words: [String] = []
    func run() throws { throw FurtherServices.missing("the dashboard") }
}
