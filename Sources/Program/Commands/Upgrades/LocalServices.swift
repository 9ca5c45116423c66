import CommandSupport
import Glibc
import ObjectStore
import Tasks
import Wire

/// The processes of this host, as the kernel lists them. systemd restarts its own services. Any other process executes
/// the new program on a signal, so its parent does not notice.
package struct LocalServices: HostServices {
    /// The signal that makes a daemon outside systemd execute the currently installed program.
    package static let renewal = SIGUSR2

    /// This program, which is the new one.
    private static let program = "/proc/self/exe"
    /// The timeout in seconds for a signalled process to stop its daemons. It exits by itself after 60.
    private static let stoppingSeconds = 75
    /// A process counts as exited after this many tenths of a second without a command line.
    private static let checksUntilExited = 30

    package init() {}

    package func running() throws(CommandError) -> [HostService] {
        var found: [HostService] = []
        for process in Self.directoryEntries("/proc").compactMap({ pid_t($0) }) {
            if let service = try Process(process)?.service { found.append(service) }
        }
        return found
    }

    package func restart(_ service: HostService) async throws(CommandError) {
        for process in Self.directoryEntries("/proc").compactMap({ pid_t($0) }) {
            guard let process = try Process(process), process.name == service.name else { continue }
            let result: Result<Void, CommandError> = await runBlocking {
                Result { () throws(CommandError) in try process.restart() }
            }
            return try result.get()
        }
        throw CommandError(errno: ESRCH, "\(service.name) has ended")
    }

    /// A process that serves the cluster.
    private struct Process: Sendable {
        let number: pid_t
        let call: DaemonCommandLine
        let name: String
        /// The process's systemd service.
        let unit: String?
        private let proc: String

        /// Nil if the process does not serve the cluster. A process in another container or network namespace counts as
        /// being on another host.
        init?(_ number: pid_t) throws(CommandError) {
            proc = "/proc/\(number)"
            guard
                let call = DaemonCommandLine(
                    LocalServices.readProcFile("\(proc)/cmdline").split(separator: "\0").map(String.init))
            else { return nil }
            for space in ["net", "pid"] {
                guard let own = LocalFile.target(ofLink: "/proc/self/ns/\(space)") else { return nil }
                guard let other = LocalFile.target(ofLink: "\(proc)/ns/\(space)") else {
                    // Root can always read the executable while the process exists.
                    guard geteuid() != 0, access(proc, F_OK) == 0 else { return nil }
                    throw CommandError(
                        errno: EACCES, "process \(number) belongs to another user: run this command as root")
                }
                guard own == other else { return nil }
            }
            (self.number, self.call) = (number, call)
            unit = Self.unit(of: number, LocalServices.readProcFile("\(proc)/cgroup"))
            name = unit ?? "`\(call.command)`" + (call.directory.map { " in \($0)" } ?? "") + " (process \(number))"
        }

        /// The systemd service that has this process as its main process. The cgroup alone is not enough: a process
        /// started from a shell may be in that shell's service.
        private static func unit(of number: pid_t, _ groups: String) -> String? {
            guard
                let unit = groups.split(whereSeparator: \.isNewline).last?.split(separator: "/").last.map(String.init),
                unit.hasSuffix(".service"),
                let end = Subprocess.run(["systemctl", "show", "--property=MainPID", "--value", unit]),
                end.lastLine == "\(number)"
            else { return nil }
            return unit
        }

        var service: HostService {
            var service = HostService(name, call.kind, daemons, isOld: !isNew)
            service.hasGateway = call.hasGateway
            return service
        }

        /// Whether the process runs the same program as this one.
        private var isNew: Bool { LocalServices.haveSameContent("\(proc)/exe", LocalServices.program) }

        /// The daemon's data directory, as a path that this process can open.
        private var directory: String? {
            call.directory.map { $0.hasPrefix("/") ? "\(proc)/root\($0)" : "\(proc)/cwd/\($0)" }
        }

        private var daemons: HostDaemons {
            guard let directory else { return HostDaemons() }
            func osd(_ path: String) -> [Int32] { StoreDirectory.identity(in: path).map { [$0.osd.rawValue] } ?? [] }
            let names = LocalServices.directoryEntries(directory)
            let monitors = names.filter { $0.hasPrefix("mon.") && access("\(directory)/\($0)/maps", F_OK) == 0 }
                .map { String($0.dropFirst(4)) }
            if case .osd(let id) = call.part { return HostDaemons(osds: [id.rawValue]) }
            switch call.kind {
            case .monitor: return HostDaemons(monitors: Set(call.name.map { [$0] } ?? monitors))
            case .osd: return HostDaemons(osds: Set(osd(directory)))
            case .gateway: return HostDaemons()
            case .host:
                return HostDaemons(
                    osds: Set(names.filter { $0.hasPrefix("osd.") }.flatMap { osd("\(directory)/\($0)") }),
                    monitors: Set(monitors))
            }
        }

        /// Returns when the new program runs.
        func restart() throws(CommandError) {
            if let unit {
                let end = Subprocess.run(["systemctl", "restart", unit])
                // An OSD may need longer than systemd waits for the command.
                let state = Subprocess.run(["systemctl", "show", "--property=ActiveState", "--value", unit])?.lastLine
                guard end?.status == 0 || state == "activating" else {
                    throw CommandError(errno: EIO, "\(unit) does not start: see `journalctl -u \(unit)`")
                }
                return
            }
            guard handlesRestartSignal else {
                throw CommandError(
                    errno: EOPNOTSUPP,
                    "\(name) is of a release that cannot restart itself: give `nacre turn` the command that restarts it"
                )
            }
            guard kill(number, LocalServices.renewal) == 0 else {
                throw CommandError(errno: errno, "\(name) cannot be signaled: \(String(cString: strerror(errno)))")
            }
            var absences = 0
            let poller = Poller(every: .milliseconds(100), timeout: .seconds(LocalServices.stoppingSeconds))
            repeat {
                // During exec, a process briefly has neither an executable nor arguments.
                let fields = LocalServices.readProcFile("\(proc)/cmdline")
                if isNew, !fields.isEmpty { return }
                absences = fields.isEmpty ? absences + 1 : 0
                guard absences < LocalServices.checksUntilExited else {
                    throw CommandError(errno: EIO, "\(name) has ended, and does not start again: see its log")
                }
            } while poller.blockUntilNextAttempt()
            throw CommandError(errno: ETIMEDOUT, "\(name) does not restart: see its log")
        }

        /// Whether the process handles the restart signal. Earlier releases would simply exit.
        private var handlesRestartSignal: Bool {
            LocalServices.readProcFile("\(proc)/status").split(whereSeparator: \.isNewline).contains { line in
                let fields = line.split(whereSeparator: \.isWhitespace)
                guard fields.count == 2, ["SigIgn:", "SigCgt:"].contains(fields[0]) else { return false }
                return UInt64(fields[1], radix: 16).map { $0 >> UInt64(LocalServices.renewal - 1) & 1 == 1 } ?? false
            }
        }
    }

    // MARK: Files

    /// The names in a directory; none if it cannot be read.
    private static func directoryEntries(_ path: String) -> [String] { (try? LocalFile.entries(of: path)) ?? [] }

    /// The text of a file in `/proc`; empty if it cannot be read.
    private static func readProcFile(_ path: String) -> String {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return "" }
        defer { close(file) }
        var (text, buffer) = ([UInt8](), [UInt8](repeating: 0, count: 4096))
        while true {
            let count = read(file, &buffer, buffer.count)
            guard count > 0 else { return String(decoding: text, as: UTF8.self) }
            text += buffer[..<count]
        }
    }

    /// Whether two files have the same content. Reinstalling a package replaces the program with an identical file.
    private static func haveSameContent(_ one: String, _ other: String) -> Bool {
        let files = [open(one, O_RDONLY | O_CLOEXEC), open(other, O_RDONLY | O_CLOEXEC)]
        defer { for file in files where file >= 0 { close(file) } }
        var (first, second) = (stat(), stat())
        guard files.allSatisfy({ $0 >= 0 }), fstat(files[0], &first) == 0, fstat(files[1], &second) == 0 else {
            return false
        }
        if first.st_dev == second.st_dev, first.st_ino == second.st_ino { return true }
        guard first.st_size == second.st_size else { return false }
        let size = 1 << 20
        var (left, right) = ([UInt8](repeating: 0, count: size), [UInt8](repeating: 0, count: size))
        while true {
            let count = read(files[0], &left, size)
            guard count >= 0, read(files[1], &right, size) == count, memcmp(left, right, count) == 0 else {
                return false
            }
            if count == 0 { return true }
        }
    }
}
