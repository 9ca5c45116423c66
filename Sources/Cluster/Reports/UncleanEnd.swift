/// A daemon that has ended without a shutdown and without a crash report. It goes to the monitors like such a report.
package struct UncleanEnd: Hashable, Sendable {
    private let daemon: String
    private let host: String
    package let process: UInt32

    /// The text for a daemon with this header of a crash report.
    package static func text(header: String, process: Int32) -> String { header + "running \(process)\n" }

    package init?(text: String) {
        func value(_ name: String) -> String? { CrashReport.values(name, in: text).first }
        guard text.utf8.count <= CrashReport.byteLimit, let daemon = value("daemon"), let host = value("host"),
            let process = value("running").flatMap({ UInt32($0) })
        else { return nil }
        (self.daemon, self.host, self.process) = (daemon, host, process)
    }

    package var logLine: String {
        "\(daemon) on \(host) (process \(process)) ended without a shutdown: it was killed, or its host went down. "
            + "The kernel's log there tells whether memory ran out"
    }
}
