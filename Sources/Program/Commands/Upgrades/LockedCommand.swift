import Glibc
import Wire

/// `nacre turn -- COMMAND`: runs a command that stops daemons of this host, such as `reboot`, when it is the turn of
/// this host.
package struct LockedCommand: Sendable {
    private let services: any HostServices
    private let turn: OwnMaintenanceLock
    private let output: Output

    package init(_ services: any HostServices, _ turn: OwnMaintenanceLock, output: Output) {
        (self.services, self.turn, self.output) = (services, turn, output)
    }

    /// Runs the command, and waits until all daemons serve again. Returns its exit status. If the host is about to
    /// restart, returns at once: the monitors end the turn when the host is back.
    package func run(_ words: [String]) async throws(CommandError) -> Int32 {
        let all = try services.daemons()
        if !all.isEmpty { try await turn.wait(toStop: all, of: all, called: "this host") }
        let status = try await turn.keep(all, restarts: true) { () async throws(CommandError) -> Int32? in
            await waiting { Self.run(words) }
        }
        if let status, Self.isHostStopping {
            // From now on, only a restart counts, and not what the command has restarted before.
            try await turn.keep(all, restarts: true) { () throws(CommandError) in }
            output.say("this host has the turn until it is back and all its daemons serve")
            return status
        }
        try await turn.end(try services.daemons().union(all))
        guard let status else { throw CommandError(errno: ENOENT, "'\(words[0])' cannot be started: is it installed?") }
        return status
    }

    /// Whether the system is shutting down, or will do so at a time that was set.
    private static var isHostStopping: Bool {
        access("/run/systemd/shutdown/scheduled", F_OK) == 0
            || OtherProgram.run(["systemctl", "is-system-running"])?.lastLine == "stopping"
    }

    /// Runs a program with the input and output of this process; nil if it cannot be started.
    private static func run(_ words: [String]) -> Int32? {
        var arguments: [UnsafeMutablePointer<CChar>?] = words.map { strdup($0) } + [nil]
        defer { for argument in arguments { free(argument) } }
        var child: pid_t = 0
        guard posix_spawnp(&child, words[0], nil, nil, &arguments, environ) == 0 else { return nil }
        var status: Int32 = 0
        while waitpid(child, &status, 0) < 0, errno == EINTR {}
        return status & 0x7f == 0 ? status >> 8 & 0xff : 128 + status & 0x7f
    }
}
