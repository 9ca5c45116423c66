/// The connections and calls of a gRPC server. Each method is an event, and returns what the shell must do.
///
/// A call is answered at most once. It is cancelled when its client no longer waits: at its deadline, and when its stream
/// or its connection closes. It counts towards the limit until it has finished, so a client cannot pile up work by
/// cancelling.
package final class RPCServerCore {
    /// Chosen by the shell, and never reused.
    package typealias ConnectionID = UInt64

    package struct CallID: Hashable, Sendable {
        package let connection: ConnectionID
        package let stream: Int32
    }

    package enum Action: Hashable {
        case send(ConnectionID, [UInt8])
        /// Close the connection when its bytes are sent, and then call `disconnected`.
        case close(ConnectionID)
        /// Run the method, and then call `finished`. Call `deadlinePassed` if the request's timeout is over first.
        case start(CallID, RPCRequest)
        case cancel(CallID)
    }

    private var connections: Set<ConnectionID> = []
    /// The sessions of the connections that are not closing.
    private var sessions: [ConnectionID: RPCSession] = [:]
    private var running: Set<CallID> = []
    /// The running calls whose clients still wait.
    private var awaited: Set<CallID> = []
    private var isStopping = false

    package init() {}

    /// Whether all connections and calls have ended after `stop`.
    package var hasStopped: Bool { isStopping && connections.isEmpty && running.isEmpty }

    package func connected(_ id: ConnectionID) -> [Action] {
        guard !isStopping, connections.count < RPCLimits.connections, let session = RPCSession() else {
            return [.close(id)]
        }
        connections.insert(id)
        sessions[id] = session
        return advance(id)
    }

    package func received(_ bytes: [UInt8], on id: ConnectionID) -> [Action] {
        sessions[id]?.receive(bytes)
        return advance(id)
    }

    package func disconnected(_ id: ConnectionID) -> [Action] {
        connections.remove(id)
        return endSession(id)
    }

    package func finished(_ call: CallID, with result: Result<[UInt8], RPCError>) -> [Action] {
        running.remove(call)
        return answer(call, with: result)
    }

    package func deadlinePassed(_ call: CallID) -> [Action] {
        guard awaited.contains(call) else { return [] }
        return [.cancel(call)] + answer(call, with: .failure(RPCError(.deadlineExceeded, "the deadline has passed")))
    }

    /// Accepts no more connections and streams. Each connection closes after its last answer.
    package func stop() -> [Action] {
        isStopping = true
        for session in sessions.values { session.goAway() }
        return sessions.keys.sorted().flatMap(advance)
    }

    private func answer(_ call: CallID, with result: Result<[UInt8], RPCError>) -> [Action] {
        guard awaited.remove(call) != nil else { return [] }
        sessions[call.connection]?.respond(to: call.stream, with: result)
        return advance(call.connection)
    }

    /// Handles a session's events and output, until it has no more.
    private func advance(_ id: ConnectionID) -> [Action] {
        guard let session = sessions[id] else { return [] }
        var actions: [Action] = []
        var events = session.takeEvents()
        repeat {
            actions += events.compactMap { handle($0, of: session, id) }
            let output = session.takeOutput()
            if !output.isEmpty { actions.append(.send(id, output)) }
            events = session.takeEvents()
        } while !events.isEmpty
        return session.hasEnded ? actions + endSession(id) + [.close(id)] : actions
    }

    private func handle(_ event: RPCSession.Event, of session: RPCSession, _ id: ConnectionID) -> Action? {
        switch event {
        case .request(let stream, .failure(let error)):
            session.respond(to: stream, with: .failure(error))
            return nil
        case .request(let stream, .success) where running.count >= RPCLimits.calls:
            let error = RPCError(.unavailable, "the server already runs \(RPCLimits.calls) calls: try again later")
            session.respond(to: stream, with: .failure(error))
            return nil
        case .request(let stream, .success(let request)):
            let call = CallID(connection: id, stream: stream)
            running.insert(call)
            awaited.insert(call)
            return .start(call, request)
        case .closed(let stream):
            return awaited.remove(CallID(connection: id, stream: stream)).map(Action.cancel)
        }
    }

    private func endSession(_ id: ConnectionID) -> [Action] {
        sessions[id] = nil
        let calls = awaited.filter { $0.connection == id }
        awaited.subtract(calls)
        return calls.sorted { $0.stream < $1.stream }.map(Action.cancel)
    }
}
