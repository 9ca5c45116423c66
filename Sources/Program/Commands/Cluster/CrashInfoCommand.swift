import ArgumentParser
import CCrash
import CommandSupport
import Glibc
import MonitorCommands
import Reports
import Wire

/// `nacre crash info`, which adds the symbols of this host to the monitors' report.
struct CrashInfoCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "info", abstract: CrashCommands.Info.entry.help, discussion: CrashCommands.Info.entry.discussion)

    @OptionGroup var crash: CrashCommands.Info
    @OptionGroup var clientOptions: ClientOptions

    func run() async throws {
        try await clientOptions.withAdministration { administration in
            let reply: CephReport = try await administration.report(CrashCommands.Info.entry.words, crash.arguments)
            var report = try CrashReport(json: Bytes(reply.json))
            let named = Symbols(ofBuild: report.buildId)?.resolve(report.backtrace)
            report.backtrace = named ?? report.backtrace
            clientOptions.output.show(report) { String($0.json(pretty: true)) }
            guard named == nil else { return }
            clientOptions.output.printMessage(
                "for names and lines, install binutils and the package nacre-dbgsym of \(report.cephVersion) here")
        }
    }
}

/// The debug symbols of one build of the program: function names and source lines.
private struct Symbols {
    private let path: String
    private static let module = "nacre+"

    /// Nil if neither a debug symbol package nor this executable has that build id.
    init?(ofBuild id: String) {
        guard id.count > 2, id.allSatisfy(\.isHexDigit) else { return nil }
        let folder = "/usr/lib/debug/.build-id/\(id.prefix(2))"
        let packaged = (try? LocalFile.entries(of: folder))?.first { $0.hasPrefix(id.dropFirst(2)) }
        let own = id == String(cString: nacre_build_id()) ? LocalFile.target(ofLink: "/proc/self/exe") : nil
        guard let path = packaged.map({ "\(folder)/\($0)" }) ?? own else { return nil }
        self.path = path
    }

    /// The frames, each followed by the calls that were inlined there. Nil if no name is known.
    func resolve(_ frames: [String]) -> [String]? {
        let offsets = frames.map { $0.hasPrefix(Self.module) ? String($0.dropFirst(Self.module.count)) : "0x0" }
        let arguments = ["addr2line", "--addresses", "--functions", "--inlines", "--basenames", "-e", path]
        guard let end = Subprocess.run(arguments, includesStderr: false, input: offsets.joined(separator: "\n") + "\n"),
            end.status == 0
        else { return nil }
        // After each address come two lines for each call: the function, and its source line.
        let replies = end.text.split(separator: "\n").split { $0.hasPrefix("0x") }.map(Array.init)
        guard replies.count == frames.count, replies.contains(where: { $0[0] != "??" }) else { return nil }
        return zip(frames, replies).flatMap { frame, lines in
            guard frame.hasPrefix(Self.module), lines[0] != "??" else { return [frame] }
            return stride(from: 1, to: lines.count, by: 2).map {
                "\(frame) \(Self.demangled(String(lines[$0 - 1]))) at \(lines[$0])"
            }
        }
    }

    private static func demangled(_ name: String) -> String {
        guard let text = swift_demangle(name, name.utf8.count, nil, nil, 0) else { return name }
        defer { free(text) }
        return String(cString: text)
    }
}
