import CommandSupport
import Glibc
import NBD
import Tasks

/// If another process has taken or removed the sockets of an NBD server, the server continues only for connected
/// clients. When the last of them disconnects, it is useless, so it ends, and does not keep its cluster connection forever.
enum OrphanedServerCheck {
    private static let period: Duration = .seconds(5)

    /// Returns when the server has become useless, with the reason; nil when the task is cancelled.
    static func waitUntilOrphaned<Directory: ExportDirectory>(of server: NBDServer<Directory>) async -> CommandError? {
        while await server.hasOrAcceptsClients() {
            guard await Poller(every: period).next() else { return nil }
        }
        return CommandError(
            errno: ENOENT, "the socket of this server was removed or replaced, and no client is left: the server exits")
    }
}
