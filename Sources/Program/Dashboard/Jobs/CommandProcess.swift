import Authentication
import CTerminal
import ClusterMap
import CommandSupport
import Dispatch
import Glibc
import Synchronization

/// A command of this program that runs in a child process, with a user's key.
///
/// It runs on a terminal. So it shows its progress, and is interrupted if this process dies. It is given its monitors
/// and its keyring, so it reads neither the host's configuration nor the host's keys.
final class CommandProcess: Sendable {
    /// What the command has printed so far, and at last why it has failed.
    typealias State = (transcript: Transcript, failure: CommandError?)

    /// Ends when the process has exited.
    let states: AsyncStream<State>
    /// Nil as soon as the ID could belong to another process.
    private let id: Mutex<pid_t?>

    /// How long an interrupted command may take to undo its work.
    static let graceSeconds = 5

    /// What programs need to start, and to reach a backup target.
    private static let inheritedVariables = [
        "PATH", "LD_LIBRARY_PATH", "TZ", "SSL_CERT_FILE", "SSL_CERT_DIR", "http_proxy", "https_proxy", "HTTPS_PROXY",
        "no_proxy", "NO_PROXY",
    ]

    init(_ words: [String], as key: Keyring.Entry, at monitors: [Endpoint]) throws(CommandError) {
        let connection = [
            "--mon=" + monitors.map { "\($0)" }.joined(separator: ","), "--name=\(key.name)",
            "--keyfile=/proc/self/fd/0",
        ]
        let variables = Self.inheritedVariables.compactMap { name in
            getenv(name).map { "\(name)=\(String(cString: $0))" }
        }
        let arguments = Self.cStrings(["nacre"] + words + connection)
        let environment = Self.cStrings(variables + ["LIBDISPATCH_LOG=NO"])
        defer { for string in arguments + environment { free(string) } }
        var (process, terminal): (pid_t, Int32) = (0, -1)
        let failure = nacre_spawn_on_terminal(arguments, environment, key.secret?.text ?? "", &process, &terminal)
        guard failure == 0 else {
            throw CommandError(errno: EIO, "the command cannot be started: \(String(cString: strerror(failure)))")
        }
        let (states, sink) = AsyncStream.makeStream(of: State.self, bufferingPolicy: .bufferingNewest(1))
        self.states = states
        id = Mutex(process)
        // A serial queue gets a thread of its own, so it may block.
        DispatchQueue(label: "job").async { [process, terminal] in self.follow(process, on: terminal, sink) }
    }

    /// Ends the command as Ctrl-C does, or else by force.
    func interrupt() {
        send(SIGINT)
        DispatchQueue.global().asyncAfter(deadline: .now() + .seconds(Self.graceSeconds)) { self.send(SIGKILL) }
    }

    private func send(_ signal: Int32) { id.withLock { if let id = $0 { kill(id, signal) } } }

    private func follow(_ process: pid_t, on terminal: Int32, _ sink: AsyncStream<State>.Continuation) {
        var (transcript, buffer) = (Transcript(), [UInt8](repeating: 0, count: 4096))
        while true {
            let count = read(terminal, &buffer, buffer.count)
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { break }
            transcript.append(buffer[..<count])
            sink.yield((transcript, nil))
        }
        id.withLock { $0 = nil }
        var status: Int32 = -1
        while waitpid(process, &status, 0) < 0, errno == EINTR {}
        close(terminal)
        let (signal, code) = (status & 0x7f, (status >> 8) & 0xff)
        var failure: CommandError?
        if signal != 0 {
            failure = Job.interruption(by: "signal \(signal)")
        } else if code != 0 {
            failure = CommandError(errno: code, transcript.takeError() ?? String(cString: strerror(code)))
        }
        sink.yield((transcript, failure))
        sink.finish()
    }

    private static func cStrings(_ strings: [String]) -> [UnsafeMutablePointer<CChar>?] {
        strings.map { strdup($0) } + [nil]
    }
}
