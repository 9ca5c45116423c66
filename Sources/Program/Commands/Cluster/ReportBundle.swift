import CommandSupport
import Glibc
import JSONTree
import Protocol
import RADOS
import Reports
import Wire

/// The archive of `nacre report --bundle`. It has only the sources that are listed here, so no keyring and no memory
/// dump. Every text is also redacted, because logs and options may contain a key.
struct ReportBundle {
    private let path: String
    private var files: [String: String] = [:]
    /// A line for each source that could not be read.
    private(set) var missing: [String] = []

    private static let textLimit = 32 << 20
    private static let commands = [
        "status", "health detail", "versions", "df", "disk ls", "host ls", "gateway ls", "quorum_status", "osd dump",
        "osd tree", "osd metadata", "osd perf", "osd crush dump", "pg dump", "balancer status",
        "osd pool autoscale-status", "backup target ls", "backup schedule ls", "crash ls", "service ls", "fs status",
        "fs dump",
    ]
    private static let programs: [(name: String, words: [String])] = [
        ("uname", ["uname", "-a"]), ("mounts", ["findmnt", "--list"]), ("addresses", ["ip", "-brief", "address"]),
        ("devices", ["lsblk", "--output", "NAME,TYPE,SIZE,ROTA,MODEL,FSTYPE,MOUNTPOINT"]),
        ("space", ["df", "--local"]),
        ("services", ["systemctl", "list-units", "--all", "--no-pager", "nacre*"]),
        ("journal", journal + ["--lines=50000", "--unit=nacre*"]), ("kernel", journal + ["--lines=5000", "--dmesg"]),
        // The daemons print their backtraces to the journal. This adds the crashes that systemd has recorded.
        ("crashes", journal + ["--lines=100", "COREDUMP_COMM=nacre"]),
    ]
    private static let journal = ["journalctl", "--no-pager", "--output=short-iso-precise"]
    private static let hostFiles = [
        "/etc/os-release", "/proc/meminfo", "/proc/loadavg", "/etc/default/nacre",
        "\(HostUnits.directory)/cluster.conf",
        "\(HostUnits.directory)/disks",
    ]

    /// Refuses a path that cannot be written, before anything is collected.
    init(_ path: String) throws(CommandError) {
        guard path != "-" else { throw CommandError(errno: EINVAL, "--bundle needs the name of a file") }
        let probe = path + LocalFile.newEnding
        var status = stat()
        guard stat(path, &status) != 0 || status.st_mode & S_IFMT == S_IFREG else {
            throw CommandError(errno: EINVAL, "\(path) is not a regular file: give a name such as report.tar.gz")
        }
        try LocalFile.write(.empty, to: probe, mode: 0o600)
        unlink(probe)
        self.path = path
    }

    mutating func recordMissing(_ what: String, _ reason: String) { missing.append("left out \(what): \(reason)") }

    mutating func addCluster(_ administration: Administration) async {
        let logs = ["cluster", "audit"].map { ("log-\($0)", "log last", ["num": "500", "channel": $0]) }
        for (name, words, arguments) in Self.commands.map({ ($0, $0, [String: String]()) }) + logs {
            do throws(CommandError) {
                let reply = try await administration.monitor.send(
                    words.split(separator: " ").map(String.init), arguments, .empty)
                guard reply.errno == 0 else { throw CommandError(errno: reply.errno, reply.message) }
                let json = (try? CephReport(json: reply.output))?.json ?? String(reply.output)
                files["cluster/\(name.split(separator: " ").joined(separator: "-")).json"] = String(
                    Bytes(JSONLayout.pretty(Array(json.utf8))))
            } catch {
                recordMissing("`\(words)`", error.description)
                // Stop, because each remaining command would time out too.
                if error.errno == ETIMEDOUT { return }
            }
        }
        // One line for each setting, so that the name of a secret is next to its value.
        let settings: [SettingReport]? = try? await administration.report("config dump")
        files["cluster/settings.txt"] = settings?.map { "\($0.section) \($0.name) = \($0.value)\n" }.joined()
    }

    /// Adds the schedules and the mirroring state of the pools. `options` are the command-line options for reaching the
    /// cluster.
    mutating func addPools(_ pools: [String], options: [String]) {
        let commands =
            [
                ("backup-schedules", ["backup", "schedule", "status"]),
                ("snap-schedules", ["rbd", "snap", "schedule", "status"]),
            ]
            + pools.enumerated().map {
                ("mirror-\($0)", ["rbd", "mirror", "pool", "status", "--verbose", "--pool=\($1)"])
            }
        let program = LocalFile.resolvedPath("/proc/self/exe") ?? "nacre"
        for (name, words) in commands {
            // A pool that is not available blocks these commands.
            let end = Subprocess.run(["timeout", "20", program] + words + options, textLimit: Self.textLimit)
            guard let end, end.status != 124 else {
                return recordMissing("schedules and mirrors", "`\(words.joined(separator: " "))` does not answer")
            }
            if end.status == 0 { files["cluster/\(name).txt"] = "$ nacre \(words.joined(separator: " "))\n\(end.text)" }
        }
    }

    mutating func addHost() {
        files["host/version.txt"] = Release.name + "\n"
        for (name, words) in Self.programs {
            // A disk that hangs can block these programs.
            let end = Subprocess.run(["timeout", "60"] + words, textLimit: Self.textLimit)
            if end?.status != 0 {
                recordMissing("`\(words[0])` for host/\(name).txt", end?.lastLine ?? "it cannot be started")
            }
            files["host/\(name).txt"] = end?.text
        }
        for directory in [CrashDirectory.ofServices] + [CrashDirectory.current].compactMap(\.self) {
            for (name, text) in directory.reports { files["host/\(name)"] = text }
        }
        for path in Self.hostFiles where access(path, F_OK) == 0 {
            do throws(CommandError) {
                files["host/\(path.split(separator: "/").joined(separator: "-"))"] = try LocalFile.text(
                    path, atMost: 1 << 20, what: "a file of the host")
            } catch {
                recordMissing(path, error.description)
            }
        }
    }

    func write() throws(CommandError) {
        var template = Array(
            "\(getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp")/nacre-report.XXXXXX".utf8CString)
        guard let made = mkdtemp(&template) else { throw LocalFile.failure("the temporary directory") }
        let temporary = String(cString: made), top = "nacre-report-\(HostName.current)"
        defer { _ = Subprocess.run(["rm", "-r", "--", temporary]) }
        for folder in ["", "/cluster", "/host"] { mkdir("\(temporary)/\(top)\(folder)", 0o755) }
        for (name, text) in files.merging(["missing.txt": missing.map { $0 + "\n" }.joined()], uniquingKeysWith: +) {
            let redacted = name.hasSuffix(".json") ? Redaction.apply(toJSON: text) : Redaction.apply(to: text)
            try LocalFile.write(Bytes(redacted), to: "\(temporary)/\(top)/\(name)")
        }
        try Subprocess.require(["tar", "-C", temporary, "-czf", "\(temporary)/archive", top], from: "tar and gzip")
        try LocalFile.replace(
            try LocalFile.read("\(temporary)/archive", atMost: 1 << 30, what: "a bundle"), at: path, mode: 0o600)
    }
}
