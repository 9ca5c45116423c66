import Console
import Scenarios
import SimulatedLinux
import Simulation

/// The administrator's machine. Each command is the real one, in a process of its own.
final class Workstation {
    struct Result {
        /// Nil if the command was killed.
        var status: Int32?
        var output = ""
    }

    private unowned let site: Site
    private let stack: NetworkStack

    init(_ site: Site) {
        self.site = site
        stack = NetworkStack(.client(site.workstation.name), on: site.workstation, in: site.cluster.network)
    }

    /// Lets time pass until the command has ended, and kills it after the timeout.
    func run(_ words: [String], timeoutMilliseconds: Int) -> Result {
        let process = site.kernel.spawn(on: stack), deadline = site.now + UInt64(timeoutMilliseconds) * 1000
        let key = ClusterKeys.key(of: .administrator).secret?.text ?? ""
        let arguments = words + ["--mon=" + site.monitors.map(\.description).joined(separator: ","), "--key=" + key]
        var result = Result()
        process.output = { result.output += $0 }
        site.kernel.run(in: process, { await Program.run(arguments) }) { error in
            result.status = error?.errno ?? 0
            result.output += error.map { "\($0)\n" } ?? ""
        }
        while result.status == nil, site.now < deadline { site.events.step() }
        site.kernel.kill(process)
        let status = result.status.map { "status \($0)" } ?? "killed"
        site.trace(
            "$ \(words.joined(separator: " ")): \(status): \(result.output.suffix(300).replacing("\n", with: " "))")
        return result
    }
}
