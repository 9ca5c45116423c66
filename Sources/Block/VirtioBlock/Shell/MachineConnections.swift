import Glibc
import NBD
import NIOCore
import Synchronization

/// The connections to one disk, from their admission until their last request has completed. At most one of them has a
/// machine at its other end. Their sockets are closed only here, so no other thread uses a reused descriptor.
final class MachineConnections: Sendable {
    private struct Connection {
        let socket: CInt
        let peer: String
        var frontEnd: NIOLoopBound<FrontEnd>?

        var isAlive: Bool {
            var request = pollfd(fd: socket, events: 0, revents: 0)
            return poll(&request, 1, 0) != 1
        }

        func disconnect() { shutdown(socket, Int32(SHUT_RDWR)) }
    }

    private struct State {
        var connections: [ConnectionID: Connection] = [:]
        var lastNumber: UInt64 = 0
        /// A front end outlives its connection while it has requests in flight.
        var frontEnds = 0
        var isPaused = false
        var isStopping = false
        var lastReport: String?

        var client: String? { connections.values.first { $0.isAlive }?.peer }
    }

    private let state = Mutex(State())
    private let report: @Sendable (String) -> Void

    init(report: @escaping @Sendable (String) -> Void) { self.report = report }

    var client: String? { state.withLock { $0.client } }
    var isStopping: Bool { state.withLock { $0.isStopping } }
    var hasFrontEnds: Bool { state.withLock { $0.frontEnds > 0 } }

    func isAlive(_ id: ConnectionID) -> Bool { state.withLock { $0.connections[id]?.isAlive == true } }

    /// Takes the socket over. Nil if it was refused, and closed.
    func admit(_ socket: CInt) -> ConnectionID? {
        let peer = PeerName.of(socket)
        let id = state.withLock { state -> ConnectionID? in
            guard !state.isPaused, !state.isStopping, state.client == nil,
                state.connections.count < Limits.maxMachineConnections
            else { return nil }
            state.lastNumber += 1
            state.connections[ConnectionID(state.lastNumber)] = Connection(socket: socket, peer: peer)
            return ConnectionID(state.lastNumber)
        }
        guard id == nil else { return id }
        if let client { reportOnce("turned away a second machine, because \(client) uses the disk") }
        close(socket)
        return nil
    }

    /// Reports a failure once, although the machine tries again every second.
    func reportOnce(_ line: String) {
        if state.withLock({ exchange(&$0.lastReport, with: line) }) != line { report(line) }
    }

    func attach(_ frontEnd: NIOLoopBound<FrontEnd>, to id: ConnectionID) {
        state.withLock { state in
            state.connections[id]?.frontEnd = frontEnd
            state.frontEnds += 1
            state.lastReport = nil
        }
    }

    func detachFrontEnd(of id: ConnectionID) { state.withLock { $0.connections[id]?.frontEnd = nil } }

    func frontEndFinished() { state.withLock { $0.frontEnds -= 1 } }

    func remove(_ id: ConnectionID) {
        if let socket = state.withLock({ $0.connections.removeValue(forKey: id)?.socket }) { close(socket) }
    }

    func disconnect(_ id: ConnectionID) { state.withLock { $0.connections[id]?.disconnect() } }

    func disconnectAll() { state.withLock { for connection in $0.connections.values { connection.disconnect() } } }

    func pauseIfIdle() -> String? {
        state.withLock { state in
            let client = state.client
            state.isPaused = client == nil
            return client
        }
    }

    func resume() { state.withLock { $0.isPaused = false } }

    /// Admits no more connections, and disconnects each one when its requests have completed.
    func drain() {
        state.withLock { state in
            guard !state.isStopping else { return }
            state.isStopping = true
            for (id, connection) in state.connections {
                guard let frontEnd = connection.frontEnd else {
                    connection.disconnect()
                    continue
                }
                frontEnd.eventLoop.execute { frontEnd.value.stopQueues { self.disconnect(id) } }
            }
        }
    }
}
