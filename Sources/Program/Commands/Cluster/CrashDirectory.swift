import CommandSupport
import Glibc
import Reports

/// Where the daemons of this host leave their crash reports until the monitors have them.
package struct CrashDirectory: Sendable {
    package let path: String

    /// The crash directory of the packaged services.
    package static let ofServices = CrashDirectory(path: "/var/log/nacre/crash")
    private static let ending = ".crash"
    /// The maximum number of reports, so that a daemon that keeps crashing cannot fill the disk.
    private static let fileLimit = 100

    /// The crash directory of this process; nil if it has none.
    package static var current: CrashDirectory? {
        func variable(_ name: String) -> String? {
            getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
        }
        let home = variable("HOME") ?? getpwuid(geteuid()).map { String(cString: $0.pointee.pw_dir) }
        let state = variable("XDG_STATE_HOME") ?? home.map { $0 + "/.local/state" }
        // systemd sets LOGS_DIRECTORY.
        let parent = variable("LOGS_DIRECTORY") ?? state.map { $0 + "/nacre" }
        return (variable("NACRE_CRASH_DIR") ?? parent.map { $0 + "/crash" }).map(CrashDirectory.init)
    }

    /// Creates the directory, and removes the oldest reports beyond the limit. Returns false if reports cannot be
    /// written there.
    package func prepare() -> Bool {
        for end in path.indices.dropFirst().filter({ path[$0] == "/" }) + [path.endIndex] {
            mkdir(String(path[..<end]), 0o750)
        }
        for name in names.dropLast(Self.fileLimit) { remove(name) }
        return access(path, W_OK) == 0
    }

    private var names: [String] {
        ((try? LocalFile.entries(of: path)) ?? []).filter { $0.hasSuffix(Self.ending) }.sorted()
    }

    /// The complete reports, the oldest first.
    package var reports: [(name: String, text: String)] {
        names.compactMap { name in
            let text = try? LocalFile.text("\(path)/\(name)", atMost: CrashReport.byteLimit, what: "a crash report")
            return text.flatMap { CrashReport(text: $0) == nil ? nil : (name, $0) }
        }
    }

    package func remove(_ name: String) { unlink("\(path)/\(name)") }
}
