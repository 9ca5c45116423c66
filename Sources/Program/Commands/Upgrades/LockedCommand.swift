import CommandSupport
import Glibc
import Wire

/// `nacre turn -- COMMAND`: runs a command that stops daemons of this host, such as `reboot`, under the maintenance
/// lock.
package struct LockedCommand: Sendable {
    private let services: any HostServices
    private let lock: OwnMaintenanceLock
    private let output: Output

    package init(_ services: any HostServices, _ lock: OwnMaintenanceLock, output: Output) {
        (self.services, self.lock, self.output) = (services, lock, output)
    }

    /// Runs the command, and waits until all daemons serve again. Returns its exit status. If the host is about to
    /// reboot, returns at once: the monitors release the lock when the host is back.
    package func run(_ arguments: [String]) async throws(CommandError) -> Int32 {
        let all = try services.daemons()
        if !all.isEmpty { try await lock.wait(toStop: all, of: all, called: "this host") }
        let status = try await lock.withLockHeld(all, restarts: true) { () async throws(CommandError) -> Int32? in
            await runBlocking { Self.run(arguments) }
        }
        if let status, Self.isHostStopping {
            // Renew the lock, so that the monitors wait for the reboot, and ignore the daemon restarts that the command
            // has already caused.
            try await lock.withLockHeld(all, restarts: true) { () throws(CommandError) in }
            output.printMessage("this host has the turn until it is back and all its daemons are serving")
            return status
        }
        try await lock.releaseWhenHealthy(try services.daemons().union(all))
        guard let status else {
            throw CommandError(errno: ENOENT, "'\(arguments[0])' cannot be started: is it installed?")
        }
        return status
    }

    /// Whether the system is shutting down, or has a shutdown scheduled.
    static var isHostStopping: Bool {
        access("/run/systemd/shutdown/scheduled", F_OK) == 0
            || Subprocess.run(["systemctl", "is-system-running"])?.lastLine == "stopping"
    }

    /// Runs a program with the input and output of this process; nil if it cannot be started.
    private static func run(_ positionals: [String]) -> Int32? {
        var arguments: [UnsafeMutablePointer<CChar>?] = positionals.map { strdup($0) } + [nil]
        defer { for argument in arguments { free(argument) } }
        var child: pid_t = 0
        guard posix_spawnp(&child, positionals[0], nil, nil, &arguments, environ) == 0 else { return nil }
        var status: Int32 = 0
        while waitpid(child, &status, 0) < 0, errno == EINTR {}
        return status & 0x7f == 0 ? status >> 8 & 0xff : 128 + status & 0x7f
    }
}
