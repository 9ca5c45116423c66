import NIOCore
import Synchronization

/// The state that a server's event loops share. Each loop has a `Part`, which holds the connections served on that
/// loop.
final class ServerParts<Directory: ExportDirectory>: Sendable {
    struct Part: Sendable {
        let loop: any EventLoop
        let state: NIOLoopBound<ServerState<Directory>>
    }

    private struct Parts {
        var all: [Part] = []
        var isStopping = false
    }

    let directory: Directory
    let dataPath: DataPath<Directory.Disk>
    let options: ServerOptions
    let resources: ServerResources
    /// The number of the predecessor's exports whose connections are not served yet.
    let resuming = Atomic(0)
    /// The predecessor's listeners that are not in use yet, by their configured addresses.
    let handedListeners = Mutex<[String: CInt]>([:])
    /// The unread and unsent bytes of the connections that were detached for a successor.
    let detachedBytes = Atomic(0)
    private let parts = Mutex(Parts())

    init(directory: Directory, dataPath: DataPath<Directory.Disk>, options: ServerOptions) {
        (self.directory, self.dataPath, self.options) = (directory, dataPath, options)
        resources = ServerResources(connections: options.connections)
    }

    /// Returns the server's part on an event loop, and must be called on that loop. Nil if the server is stopping and
    /// the loop has no part.
    func part(on loop: any EventLoop) -> Part? {
        parts.withLock { parts in
            if let known = parts.all.first(where: { $0.loop === loop }) { return known }
            guard !parts.isStopping else { return nil }
            let part = Part(loop: loop, state: NIOLoopBound(ServerState(self, on: loop), eventLoop: loop))
            parts.all.append(part)
            return part
        }
    }

    var all: [Part] { parts.withLock { $0.all } }

    /// Prevents new parts from starting, and returns the existing ones.
    func stop() -> [Part] {
        parts.withLock { parts in
            parts.isStopping = true
            return parts.all
        }
    }

    /// Drops the parts once all have stopped.
    func removeAllParts() { parts.withLock { $0.all = [] } }
}
