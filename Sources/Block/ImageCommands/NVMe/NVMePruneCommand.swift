import ArgumentParser
import CommandSupport

struct NVMePruneCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "prune", abstract: "Forget the disks of a host that were removed, or are in the trash.")
    @Argument(help: "The host's NQN.") var host: String
    @OptionGroup var clientOptions: ClientOptions

    func run() async throws {
        try await clientOptions.rbd { cluster in
            let count = try await HostAdmission(of: host, in: cluster).prune()
            clientOptions.output.printMessage("forgot \(count) of the disks of \(host)")
        }
    }
}
