import ArgumentParser
import CommandSupport
import Reports

struct NVMeSetupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "setup", abstract: "Print the commands that connect a host to all its disks, at all gateways.",
        discussion: "They contain the host's key, if it has one. Run them again for a new gateway or a new key.")
    @Argument(help: "The host's NQN.") var host: String
    @OptionGroup var clientOptions: ClientOptions

    func run() async throws {
        try await clientOptions.rbd { cluster in
            let setup = try await HostAdmission(of: host, in: cluster).setup()
            clientOptions.output.show(setup, as: XMLNames("setup"), plain: \.text)
        }
    }
}
