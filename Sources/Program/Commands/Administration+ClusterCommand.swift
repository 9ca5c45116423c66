import CommandSupport
import Glibc
import MonitorCommands
import Protocol
import Reports
import Wire

extension Administration {
    /// Runs a parsed command, and prints its result.
    package func run<Command: ClusterCommand>(
        _ command: Command, files: CommandFiles = CommandFiles(), plan: PlanRequest = PlanRequest()
    ) async throws(CommandError) {
        let entry = Command.entry, program = Invocation.current.program
        var arguments: [String: String]
        do { arguments = try command.arguments } catch { throw CommandError(errno: EINVAL, "\(error)") }
        let format = entry.outputFormat(
            for: program.rawValue, isOfCeph: program.isOfCeph, isForPeople: output.format == .plain)
        arguments[Caller.argument] = format
        try await PoolDeletion.requireDeletable(entry.wireCommand, arguments, monitor)
        let reply = try await asking(plan).monitor.send(
            entry.wireCommand.split(separator: " ").map(String.init), arguments, try files.read(Command.inputKind))
        if plan.isDryRun, reply.errno == 0 {
            // The output file is for the command's answer, such as a key, so a dry run leaves it alone.
            return output.show(try Self.read(reply) as Plan, as: XMLNames("plan"), plain: \.text)
        }
        guard reply.errno != 0 || command.isAnswered(by: reply.message) else {
            throw CommandError(errno: EOPNOTSUPP, "the monitors ignore an argument of this command: upgrade them first")
        }
        // Monitors of earlier releases support only one report format.
        let special =
            format == nil && Command.Reply.self != CephReport.self ? nil : try? CephReport(json: reply.output)
        let names = XMLNames(program.isOfCeph ? entry.root : "report")
        guard reply.errno == 0 else {
            if let special { try files.write(output.text(special, as: names), output) }
            throw CommandError(errno: reply.errno, reply.message)
        }
        if let special {
            try files.write(output.text(special, as: names), output)
            output.printMessage(special.note ?? "")
        } else if Command.Reply.self != NoReport.self {
            let response: Command.Reply = try Self.read(reply)
            let text = output.text(response, as: names, endsLine: command.endsLine, command.text)
            try files.write(text, output, isSecret: command.isSecret)
        } else if !reply.output.isEmpty {
            // The output may go to a file, which must not contain status messages.
            try LocalFile.write(reply.output, to: files.output ?? "-")
            if files.output ?? "-" == "-", !output.separatesMessages { return }
        }
        output.printMessage(reply.message)
    }
}

/// The input and output files of a command.
package struct CommandFiles: Sendable {
    let input: String?
    let output: String?

    /// `-` is standard input, or standard output.
    package init(input: String? = nil, output: String? = nil) { (self.input, self.output) = (input, output) }

    func read(_ kind: String?) throws(CommandError) -> Bytes {
        guard let input else { return .empty }
        // `ceph` accepts an input file with every command.
        if kind == nil, Invocation.current.program.isOfCeph { return .empty }
        guard let kind else {
            throw CommandError(errno: EINVAL, "this command takes no file: leave out -i", isUsage: true)
        }
        return try LocalFile.read(input, atMost: MonitorLimits.input, what: kind)
    }

    func write(_ text: String, _ output: Output, isSecret: Bool = false) throws(CommandError) {
        guard let path = self.output else { return output.show(text: text) }
        try LocalFile.write(Bytes(text), to: path, mode: isSecret ? 0o600 : 0o666)
    }
}
