import CSupport
import CommandSupport
import Commands
import Glibc
import Logging
import NBD
import NIOCore

/// The next run of this process: the executable that is installed at this program's path at the time of the restart.
struct Successor {
    /// A successor starts with SIGHUP ignored, so that a reload cannot end it. This variable distinguishes that case
    /// from `nohup`.
    static let hangupVariable = "NACRE_HANDLES_HANGUP"

    private let path: String?
    private let ignoresHangup: Bool
    private var keeper: (link: HandoverLink, process: pid_t)?

    /// Must be created at startup, because the path is lost when the executable is replaced.
    init(ignoresHangup: Bool) {
        path = LocalFile.target(ofLink: "/proc/self/exe")
        self.ignoresHangup = ignoresHangup
    }

    /// Leaves a gateway's connections with a keeper, unless the successor could not use them. The link to the keeper goes
    /// to the service manager, or else through `replaceProcess`.
    mutating func receiveConnections(of handOver: RunningDaemon.HandOver, throughServiceManager: Bool) async {
        let (logger, deadline) = (DaemonLog.logger("nbd"), NIODeadline.now() + .seconds(Int64(Limits.handoverSeconds)))
        guard let path, let keeper = await runBlocking({ ConnectionKeeper.start(program: path) }) else {
            return logger.warning("the installed program does not start, or takes no connections: they are closed")
        }
        self.keeper = keeper
        if throughServiceManager { ServiceManager.store(keeper.link) }
        let state = await handOver(deadline)
        // The keeper holds a second copy of this memory.
        nacre_memory_give_back()
        let parcel = HandoverLink.Parcel(bytes: state.encoded, descriptors: state.descriptors)
        if await runBlocking({ keeper.link.send(parcel) }) {
            logger.notice("connections kept for a restart: \(state.sockets.count)")
        } else {
            logger.error("the connections cannot be handed over: they are closed")
            kill(keeper.process, SIGKILL)
        }
        parcel.closeDescriptors()
    }

    /// Executes the program with the same arguments and environment. Returns only on failure.
    func replaceProcess() -> CommandError {
        var failure = nacre_close_files_on_exec()
        ServiceManager.passSocketsOn()
        if let keeper {
            _ = fcntl(keeper.link.descriptor, F_SETFD, 0)
            setenv(Predecessor.variable, "\(keeper.link.descriptor),\(keeper.process)", 1)
        }
        if !ignoresHangup { setenv(Self.hangupVariable, "1", 1) }
        if failure == 0 {
            failure = path.map { nacre_continue_as($0, CommandLine.unsafeArgv) } ?? ENOENT
        }
        return CommandError(
            errno: failure, "\(path ?? "this program") cannot be started again: \(String(cString: strerror(failure)))")
    }
}
