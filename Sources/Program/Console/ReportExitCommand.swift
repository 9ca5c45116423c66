import ArgumentParser
import Daemons

/// The witness of an OSD runs this command when the OSD has ended. Witnesses of earlier releases rely on its arguments.
struct ReportExitCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: OSDWitness.commandName, abstract: "Tell the monitors that a process of an OSD has ended.",
        shouldDisplay: false)

    @Argument(help: "The OSD's directory.")
    var directory: String
    @Argument(help: "The OSD's number.")
    var osd: Int32
    @Argument(help: "The incarnation that has ended.")
    var incarnation: UInt64
    @Argument(help: "The monitors.")
    var monitors: String

    func run() async throws {
        try await OSDWitness.report(osd: osd, incarnation: incarnation, in: directory, to: monitors)
    }
}
