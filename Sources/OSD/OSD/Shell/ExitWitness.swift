import Authentication
import CSupport
import ClusterMap
import Glibc
import Logging
import Messenger
import MonitorClient
import NIOCore
import Protocol
import Wire

/// A small process beside an OSD, which tells the monitors when the OSD has ended without a shutdown. With that proof,
/// no PG waits for the OSD's leases.
///
/// It is a shell that reads from a socket. The kernel closes the OSD's end when its last thread has exited. The shell
/// then becomes a command that calls `report`.
package final class ExitWitness {
    private let socket: CInt
    private var monitors: [Endpoint] = []

    /// Each line has the monitors, and an empty one dismisses the witness. It outlives the signals with which a service
    /// manager cleans up.
    private static let script = """
        trap '' HUP INT TERM; cd /; exec 3<&0
        (while read -r line; do monitors=$line; done; [ -z "$monitors" ] || exec "$@" "$monitors") <&3 3<&- &
        """
    /// `POSIX_SPAWN_SETSID`.
    private static let newSession: Int16 = 0x80
    /// A later report is useless, because the leases have expired.
    private static let timeout: Duration = .seconds(2)

    /// Nil if the process cannot be started. `command` gets the arguments of `report`.
    init?(_ command: [String], of notice: ExitNotice, in directory: String) {
        var ends: [CInt] = [0, 0]
        guard nacre_close_files_on_exec() == 0, let path = realpath(directory, nil) else { return nil }
        defer { free(path) }
        guard socketpair(AF_UNIX, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends) == 0 else { return nil }
        defer { close(ends[1]) }
        socket = ends[0]
        let arguments = [String(cString: path), "\(notice.osd.rawValue)", "\(notice.incarnation)"]
        guard Self.run(["/bin/sh", "-c", Self.script, "witness"] + command + arguments, input: ends[1]) else {
            close(socket)
            return nil
        }
    }

    private static func run(_ words: [String], input: CInt) -> Bool {
        var (actions, attributes) = (posix_spawn_file_actions_t(), posix_spawnattr_t())
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO)
        for output in [STDOUT_FILENO, STDERR_FILENO] {
            posix_spawn_file_actions_addopen(&actions, output, "/dev/null", O_WRONLY, 0)
        }
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        posix_spawnattr_setflags(&attributes, newSession)
        let arguments: [UnsafeMutablePointer<CChar>?] = words.map { strdup($0) } + [nil]
        defer { for argument in arguments { free(argument) } }
        var process: pid_t = 0
        guard posix_spawn(&process, words[0], &actions, &attributes, arguments, environ) == 0 else { return false }
        waitpid(process, nil, 0)
        return true
    }

    func setMonitors(_ monitors: [Endpoint]) {
        guard monitors != self.monitors else { return }
        self.monitors = monitors
        let line = monitors.map(\.description).joined(separator: ",") + "\n"
        send(socket, line, line.utf8.count, CInt(MSG_NOSIGNAL | MSG_DONTWAIT))
    }

    /// Ends the witness without a report.
    func dismiss() {
        setMonitors([])
        release()
    }

    /// Lets the witness report. The OSD must not answer any request from now on.
    func release() { close(socket) }

    /// Sends the proof, with the key in the OSD's directory.
    package static func report(
        _ notice: ExitNotice, in directory: String, to monitors: [Endpoint], on loop: any EventLoop
    )
        async throws -> CommandReply
    {
        let key = try OSDKeyring(directory: directory).readEntry(of: .osd(notice.osd.rawValue))
        let identity = Identity(
            cluster: nil, entity: .client("witness of \(notice.osd)"), incarnation: notice.incarnation)
        let connection = try await MonitorConnection(
            monitors: monitors, identity: identity, key: key, on: loop, logger: Logger(label: "witness"))
        let reply = try await connection.command(words: ExitNotice.words, arguments: notice.arguments, timeout: timeout)
        try await connection.shutdown()
        return reply
    }
}
