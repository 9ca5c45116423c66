import Wire

/// The crash of a daemon, with the fields of `ceph crash info`. Code addresses are the only data that it takes from the
/// daemon's memory.
package struct CrashReport: Report, Hashable, Sendable {
    /// The command that sends the text of a report to the monitors.
    package static let postCommand = "crash post"
    package static let byteLimit = 8192

    package var crashId: String
    package var timestamp: String
    /// The same time, in seconds since 1970.
    package var seconds: UInt64
    package var entityName: String
    package var processName = "nacre"
    package var utsnameHostname: String
    /// The release.
    package var cephVersion: String
    /// The linker's id of the program, by which its symbols are found.
    package var buildId: String
    package var signal: String
    package var thread: String
    /// The innermost call first, each as `MODULE+0xOFFSET`.
    package var backtrace: [String]
    /// Equal for crashes at the same place of the same build.
    package var stackSig: String
    /// When an administrator has archived the report.
    package var archived: String?

    /// The values of the lines that begin with `name`, in the text that a crashing daemon writes.
    package static func values(_ name: String, in text: String) -> [String] {
        text.split(separator: "\n").filter { $0.hasPrefix(name + " ") }.map { line in
            String(line.dropFirst(name.count + 1).prefix(255).map { $0.isASCII && $0 >= " " ? $0 : "?" })
        }
    }

    /// Nil unless the text is a complete report.
    package init?(text: String) {
        func value(_ name: String) -> String? { Self.values(name, in: text).first }
        guard text.utf8.count <= Self.byteLimit, value("end") != nil,
            let seconds = value("time").flatMap({ UInt64($0) }), seconds < 1 << 37,
            let process = value("process").flatMap({ UInt32($0) }), let daemon = value("daemon"),
            let host = value("host"), let signal = value("signal")
        else { return nil }
        (self.seconds, entityName, utsnameHostname) = (seconds, daemon, host)
        timestamp = Self.timestamp(seconds)
        crashId = "\(timestamp)_\(Self.checksum("\(host) \(process)"))"
        (cephVersion, buildId, thread) = (value("release") ?? "", value("build") ?? "", value("thread") ?? "")
        self.signal = signal + (value("sender").map { " from \($0)" } ?? "")
        backtrace = Self.values("frame", in: text)
        stackSig = Self.checksum(([buildId] + backtrace).joined(separator: " "))
    }

    /// A time as Ceph writes it in these reports.
    package static func timestamp(_ seconds: UInt64) -> String {
        TextFormat.time(seconds).prefix("2026-01-01T00:00:00".count).replacing(" ", with: "T") + ".000000Z"
    }

    private static func checksum(_ text: String) -> String {
        String(String(UInt64(Checksum.crc32c(Bytes(text))) | 1 << 32, radix: 16).dropFirst())
    }
}
