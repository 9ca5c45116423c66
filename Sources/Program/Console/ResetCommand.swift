import ArgumentParser
import CommandSupport
import Daemons
@preconcurrency import Glibc

struct ResetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reset", abstract: "Destroy this host's part of its cluster, so that it can be set up again.",
        discussion: """
            Stops the services, and removes the monitor, the keys and the data of all OSDs of this host. It asks first, \
            and is refused while a running cluster of several hosts needs this one. The disks are not overwritten.
            """)
    @Flag(help: "Confirm in advance.") var yesIReallyMeanIt = false
    @OptionGroup var planning: HostPlanOptions

    func run() async throws {
        guard geteuid() == 0 else { throw CommandError(errno: EPERM, "this command works on disks: run it as root") }
        let reset = try await HostReset(printMessage: announce)
        try await planning.carryOut(reset.plan, in: nil) {
            if !yesIReallyMeanIt { try confirmDestruction("this host has \(reset.contents)") }
            try reset.run()
        }
    }
}

/// Asks the user to confirm the destruction that `sentence` describes. Throws unless the user agrees.
func confirmDestruction(_ sentence: String) throws(CommandError) {
    guard isatty(STDIN_FILENO) == 1 else {
        throw CommandError(errno: EPERM, "\(sentence): to destroy that, add --yes-i-really-mean-it")
    }
    Terminal.printError("\(sentence.prefix(1).uppercased())\(sentence.dropFirst()). To destroy that, type yes: ")
    guard readLine() == "yes" else { throw CommandError(errno: ECANCELED, "nothing was changed") }
}
