import CSupport
import CommandSupport
import Commands
import Dispatch
import Glibc
import Logging
import NBD

/// Runs daemons until there is a signal or a failure. Starts them in order, and stops them in reverse order.
package enum ProcessRunner {
    /// Starts daemons. Each `RunningDaemon` is passed to `serving` as soon as it serves, which may be after this
    /// function has returned.
    package typealias Start = @Sendable (_ serving: @escaping @Sendable (RunningDaemon) -> Void) async throws -> Void

    private enum Event: Sendable {
        case serving(RunningDaemon)
        case allServing
        case failed(CommandError)
        case signal
        case reload
        case workRequest
        case work(String)
        case renewal
        /// The gateway has the connections of its predecessor, or they are closed.
        case handoverEnded
    }

    /// Runs the daemons that `start` starts. `announce` gets a line for each daemon that is ready, and `last` when all
    /// are. On SIGHUP, the daemons reload their files. On `LocalServices.renewal`, they stop, and the process executes
    /// the currently installed program. A gateway then hands its connections over, as it does when a service manager
    /// stops it. `isSuccessor` is true if connections wait for this process. On SIGUSR1, OSDs announce their work so far.
    ///
    /// After SIGTERM or SIGINT, or when the terminal closes, this stops all daemons and returns. With `endsWhenReady`,
    /// it does the same once all daemons are ready. If a daemon fails, this throws its error. In each case, the process
    /// exits within `endingSeconds` seconds. `metrics` is the server for Prometheus. `name` appears in crash reports.
    package static func run(
        as name: String, last: String? = nil, endsWhenReady: Bool = false, endingSeconds: Int = 60,
        metrics: MetricsServer? = nil, isSuccessor: Bool = false,
        announce: @Sendable (String) -> Void,
        start: @escaping Start
    ) async throws(CommandError) {
        let (events, sink) = AsyncStream.makeStream(of: Event.self)
        #if !DEBUG && !CHECKED
            nacre_trust_exclusivity()
        #endif
        // If a peer disconnects, a write must fail, and the process must not end.
        signal(SIGPIPE, SIG_IGN)
        // A file that reaches a size limit gives an error instead of ending the process.
        signal(SIGXFSZ, SIG_IGN)
        CrashReporter.install(for: name)
        defer { CrashReporter.willExit() }
        raiseOpenFileLimit()
        let terminal = Terminal()
        var successor = Successor(ignoresHangup: terminal.isIgnored)
        let sources = [SIGTERM, SIGINT, SIGHUP, SIGUSR1, LocalServices.renewal].map { number in
            signal(number, SIG_IGN)
            let source = DispatchSource.makeSignalSource(signal: number)
            source.setEventHandler {
                switch number {
                case SIGHUP: sink.yield(terminal.isClosed ? .signal : .reload)
                case SIGUSR1: sink.yield(.workRequest)
                case LocalServices.renewal: sink.yield(.renewal)
                default: sink.yield(.signal)
                }
            }
            source.resume()
            return source
        }
        defer { for source in sources { source.cancel() } }
        Task {
            do {
                try await start { sink.yield(.serving($0)) }
                sink.yield(.allServing)
            } catch {
                sink.yield(.failed(CommandError(error)))
            }
        }
        var running: [RunningDaemon] = []
        var failure: CommandError?
        var isRenewed = false
        // A renewal would close the connections that the gateway has yet to take, so it waits.
        var (awaitsConnections, isRenewalDue) = (isSuccessor, false)
        if isSuccessor {
            DispatchQueue.global().asyncAfter(deadline: .now() + .seconds(Limits.handoverSeconds)) {
                sink.yield(.handoverEnded)
            }
        }
        // A daemon that is still starting may have read its files already.
        var isToReload = false
        loop: for await event in events {
            switch event {
            case .serving(let daemon):
                running.append(daemon)
                if daemon.handOver != nil { sink.yield(.handoverEnded) }
                if let ready = daemon.ready { announce("ready \(ready)") }
                await metrics?.add(daemon.metrics)
                if isToReload { await daemon.reload() }
                Task {
                    if let error = await daemon.failed() { sink.yield(.failed(error)) }
                }
            case .allServing:
                if !endsWhenReady, !running.isEmpty { settleMemory() }
                if let last { announce(last) }
                if endsWhenReady { break loop }
                ServiceManager.notify(.ready)
                // This host does not need the daemon.
                if running.isEmpty { break loop }
                Task { await releaseFreeMemory() }
            case .failed(let error):
                failure = error
                break loop
            case .signal: break loop
            case .handoverEnded:
                awaitsConnections = false
                if isRenewalDue { sink.yield(.renewal) }
            case .renewal where awaitsConnections: isRenewalDue = true
            case .renewal:
                isRenewed = true
                break loop
            case .reload:
                isToReload = true
                for daemon in running { await daemon.reload() }
            case .workRequest:
                // An event loop may hang, and other signals must not wait for it.
                for daemon in running { Task { if let line = await daemon.work() { sink.yield(.work(line)) } } }
            case .work(let line): announce("work \(line)")
            }
        }
        // The service manager would kill a process that keeps running after it has announced its shutdown.
        if !isRenewed { ServiceManager.notify(.stopping) }
        scheduleForcedExit(after: endingSeconds, status: failure?.errno ?? ETIMEDOUT)
        if failure == nil, !endsWhenReady, isRenewed || ServiceManager.isListening,
            let handOver = running.compactMap(\.handOver).first
        {
            await successor.receiveConnections(of: handOver, throughServiceManager: !isRenewed)
        }
        for daemon in running.reversed() { await daemon.stop() }
        if let failure { throw failure }
        guard isRenewed else { return }
        // A termination signal may have arrived meanwhile.
        sink.finish()
        for await case .signal in events { return }
        CrashReporter.willExit()
        throw successor.replaceProcess()
    }

    /// Forces the process to exit after a timeout. A hung disk prevents its daemon from stopping, and RocksDB then
    /// prevents a normal exit, so the service manager would wait forever. Acknowledged data is already on disk.
    private static func scheduleForcedExit(after seconds: Int, status: Int32) {
        let end = DispatchTime.now() + .seconds(seconds)
        // The log may be on that disk, too.
        DispatchQueue.global().asyncAfter(deadline: end) {
            DaemonLog.logger("end").error(
                "not everything has stopped within \(seconds) s: a disk may hang. The process exits anyway")
        }
        DispatchQueue.global().asyncAfter(deadline: end + .seconds(1)) { _exit(status) }
    }

    /// Raises the limit of open files as far as allowed. Several metadata stores and the connections need more than the
    /// usual 1024, and a file that cannot be opened is as bad as one that cannot be read.
    private static func raiseOpenFileLimit() {
        let files = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        var limit = rlimit()
        guard getrlimit(files, &limit) == 0 else { return }
        limit.rlim_cur = limit.rlim_max
        setrlimit(files, &limit)
    }

    /// How many connections the process may have, in addition to the files that it needs anyway.
    static var filesForConnections: Int {
        var limit = rlimit()
        getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
        return max(1, Int(clamping: limit.rlim_cur) - 128)
    }

    private static let servesDisks = DaemonCommandLine(CommandLine.arguments)?.servesDisks == true

    /// Startup needs several times as much memory as normal operation: an OSD reads its whole journal, and most of the
    /// startup code never runs again. So that code is dropped before the rest is locked.
    private static func settleMemory() {
        nacre_memory_give_back()
        if servesDisks, let warning = MemoryProtection.complete() { DaemonLog.logger("memory").notice("\(warning)") }
    }

    /// Returns unused memory to the system. A second peak follows the start, while PGs peer and count their objects.
    private static func releaseFreeMemory() async {
        try? await Task.sleep(for: .seconds(5))
        nacre_memory_give_back()
        // The allocator would keep the peak of every recovery. The steps are small, because it holds a lock meanwhile.
        while (try? await Task.sleep(for: .seconds(5))) != nil {
            nacre_memory_trim(4 << 20)
            // Libraries, such as those for compression, are loaded when they are first needed.
            if servesDisks { nacre_memory_lock_code() }
        }
    }
}

/// The terminal from which a process was started. When it closes, the process also gets a SIGHUP.
private struct Terminal {
    private let endsProcess: Bool
    /// Whether SIGHUP was ignored at the first start.
    let isIgnored: Bool

    /// Must be created before SIGHUP is handled, because `nohup` makes the process ignore it.
    init() {
        var action = sigaction()
        sigaction(SIGHUP, nil, &action)
        let handler = unsafeBitCast(action.__sigaction_handler.sa_handler, to: Int.self)
        isIgnored = handler == 1 && getenv(Successor.hangupVariable) == nil
        endsProcess = !isIgnored && Self.exists
    }

    var isClosed: Bool { endsProcess && !Self.exists }

    private static var exists: Bool {
        let descriptor = open("/dev/tty", O_RDWR | O_NOCTTY | O_CLOEXEC)
        if descriptor >= 0 { close(descriptor) }
        return descriptor >= 0
    }
}
