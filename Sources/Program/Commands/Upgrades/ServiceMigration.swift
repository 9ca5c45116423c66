import CommandSupport
import Glibc

/// `nacre upgrade --services`: gives each daemon of this host a service of its own. The data stays where it is.
struct ServiceMigration {
    let lock: OwnMaintenanceLock
    let output: Output

    func run(isDryRun: Bool) async throws(CommandError) {
        guard geteuid() == 0 else {
            throw CommandError(errno: EPERM, "--services changes systemd's units: run it as root")
        }
        let running = try LocalServices().running()
        let isCombined = running.contains { $0.name == "nacre.service" }
        guard isCombined || HostUnits.areInstalled || running.contains(where: { $0.name.hasPrefix("nacre-") }) else {
            throw CommandError(
                errno: ESRCH, "no service of Nacre runs on this host: start it first, or use `nacre up --setup`")
        }
        guard !isDryRun else {
            return output.printMessage(
                isCombined ? "restart nacre.service as separate services" : "no daemon would restart")
        }
        if isCombined {
            let all = try LocalServices().daemons()
            if !all.isEmpty { try await lock.wait(toStop: all, of: all, called: "nacre.service") }
            output.printMessage("restarts nacre.service as separate services")
            // The daemons must come back even if the terminal closes.
            for number in [SIGHUP, SIGINT] { signal(number, SIG_IGN) }
            try await lock.withLockHeld(all) { () async throws(CommandError) in
                try await runBlocking { Result { () throws(CommandError) in try Self.restart() } }.get()
            }
            for number in [SIGHUP, SIGINT] { signal(number, SIG_DFL) }
            try await lock.releaseWhenHealthy(all)
        } else {
            let wasInstalled = HostUnits.areInstalled
            try HostUnits.install()
            if !wasInstalled { try HostUnits.systemctl("enable", "nacre.service") }
            try HostUnits.systemctl("start", "nacre.service")
        }
        output.printMessage(
            "each daemon of this host has its own service; `systemctl list-dependencies nacre.target` shows them")
    }

    private static func restart() throws(CommandError) {
        try HostUnits.systemctl("stop", "nacre.service")
        let installed = Result { () throws(CommandError) in try HostUnits.install() }
        try HostUnits.systemctl("start", "nacre.service")
        try installed.get()
    }
}
