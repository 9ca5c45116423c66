import CSupport
import CommandSupport
import Dispatch
import Glibc
import Logging
import NBD

/// The process that holds a gateway's sockets until the successor asks for them. The sockets close when it exits: after
/// `Limits.handoverSeconds`, or as soon as nobody has the other end of its link.
///
/// It runs the successor's program. So a program that could not use the sockets never gets them.
package enum ConnectionKeeper {
    package static let commandName = "keep-connections"

    /// Runs the keeper in this process, for a state of this version. Standard input is the link.
    package static func run(version: UInt8) throws(CommandError) {
        guard version <= HandedState.version else {
            throw CommandError(
                errno: EPROTONOSUPPORT,
                "the state of the gateway has version \(version), and this program reads up to \(HandedState.version)")
        }
        DispatchQueue.global().asyncAfter(deadline: .now() + .seconds(Limits.handoverSeconds)) {
            DaemonLog.logger("nbd").error(
                "no gateway has taken the connections within \(Limits.handoverSeconds) s: they are closed")
            _exit(ETIMEDOUT)
        }
        let link = HandoverLink(descriptor: STDIN_FILENO)
        guard link.send(.ready) else { throw CommandError(errno: EINVAL, "only a gateway can start this command") }
        keep(for: link)
    }

    /// Receives one parcel, and hands it to the first successor that asks.
    package static func keep(for link: HandoverLink) {
        defer { link.close() }
        guard let parcel = link.receiveParcel() else { return }
        defer { parcel.closeDescriptors() }
        if link.receive(.request) { _ = link.send(parcel) }
    }

    /// Starts a keeper, and waits until it is ready. Nil if the program cannot be one.
    static func start(program: String) -> (link: HandoverLink, process: pid_t)? {
        guard let (link, theirs) = HandoverLink.makePair() else { return nil }
        let process = spawn([program, commandName, "\(HandedState.usualVersion)"], input: theirs.descriptor)
        theirs.close()
        if let process {
            if link.receive(.ready) { return (link, process) }
            kill(process, SIGKILL)
            waitpid(process, nil, 0)
        }
        link.close()
        return nil
    }

    private static func spawn(_ words: [String], input: CInt) -> pid_t? {
        guard nacre_close_files_on_exec() == 0 else { return nil }
        var (actions, attributes) = (posix_spawn_file_actions_t(), posix_spawnattr_t())
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO)
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        // Otherwise the keeper would inherit these signals as ignored and blocked.
        var signals = sigset_t()
        sigemptyset(&signals)
        posix_spawnattr_setsigmask(&attributes, &signals)
        for number in [SIGTERM, SIGINT] { sigaddset(&signals, number) }
        posix_spawnattr_setsigdefault(&attributes, &signals)
        posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF))
        let arguments: [UnsafeMutablePointer<CChar>?] = words.map { strdup($0) } + [nil]
        defer { for argument in arguments { free(argument) } }
        var process: pid_t = 0
        return posix_spawn(&process, words[0], &actions, &attributes, arguments, environ) == 0 ? process : nil
    }
}
