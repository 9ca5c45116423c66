import Glibc
import NIOCore
import Wire

/// A directory whose open exports can continue in another process.
package protocol ResumableDirectory: ExportDirectory {
    /// Called once no more exports are requested. The operations in flight should now end as soon as possible.
    func willHandOver()

    /// The changes in flight. Called on the export's loop. If the successor repeats them, the export is not
    /// closed, and `resume` must make sure that they have no more effect.
    func unansweredChanges(of export: Disk) -> [UnansweredChange]

    /// What the successor needs to open this export again; nil if its connections must be closed.
    func handoverState(of export: Disk) async -> Bytes?

    /// Begins to open an export of the predecessor. If that succeeds, one `close` follows for each client. Clients that
    /// call `open` later come after these.
    func resume(_ state: Bytes, for clients: [ConnectionOrigin], until deadline: NIODeadline) -> Task<Disk, any Error>
}

/// The result of one attempt to take a connection out of its server.
enum Detachment<Disk: Export>: Sendable {
    case handshake(HandedState.Connection<PausedNegotiation>)
    case transmission(HandedState.Connection<PausedTransmission>, Disk)
    /// Requests are in flight, or the connection is moving between event loops.
    case notYet(peer: String)
}

extension NBDServer where Directory: ResumableDirectory {
    /// Like `stop`, but returns the listeners and connections open. It closes the connections that have TLS, or whose
    /// requests can be neither completed nor repeated within `bound`.
    package func handOver(within bound: Duration, deadline: NIODeadline) async -> HandedState {
        let (state, directory) = (state, parts.directory)
        func mayWait(until end: ContinuousClock.Instant) async -> Bool {
            try? await Task.sleep(for: Limits.handoverPollInterval)
            return ContinuousClock.now < end
        }
        // All other connections are served meanwhile.
        await waitForResumedExports(within: .seconds(Limits.handoverSeconds / 2))
        let pause = ContinuousClock.now
        var handed = HandedState(deadline: deadline.uptimeNanoseconds)
        handed.listeners = (try? await loop.submit { state.value.detachListeners() }.get()) ?? []
        var exports: [(disk: Directory.Disk, all: [HandedState.Connection<PausedTransmission>])] = []
        var indices: [ObjectIdentifier: Int] = [:]
        var (busyPeers, isFirstPass) = ([String](), true)
        repeat {
            busyPeers = []
            for result in await detachConnections(
                repeating: ContinuousClock.now > pause + Limits.handoverCompletionTime)
            {
                switch result {
                case .handshake(let connection): handed.handshakes.append(connection)
                case .transmission(let connection, let disk):
                    let index = indices[ObjectIdentifier(disk)] ?? exports.count
                    indices[ObjectIdentifier(disk)] = index
                    if index == exports.count { exports.append((disk, [])) }
                    exports[index].all.append(connection)
                case .notYet(let peer): busyPeers.append(peer)
                }
            }
            if isFirstPass { directory.willHandOver() }
            isFirstPass = false
        } while busyPeers.isEmpty ? false : await mayWait(until: pause + bound)
        for peer in busyPeers { parts.reportFailedHandover(of: peer, "its requests have not ended in time") }
        for (disk, connections) in exports {
            if let state = await directory.handoverState(of: disk) {
                handed.exports.append(.init(state: state, connections: connections))
            } else {
                for connection in connections { parts.close(connection.socket, "its export has failed") }
            }
        }
        await stop(within: Limits.handoverClosingTime)
        return handed
    }

    /// Begins with the server's own loop, because connections move from there to the others.
    private func detachConnections(repeating: Bool) async -> [Detachment<Directory.Disk>] {
        let directory = parts.directory
        @Sendable func detach(_ state: NIOLoopBound<ServerState<Directory>>) -> [Detachment<Directory.Disk>] {
            state.value.detachConnections { repeating ? directory.unansweredChanges(of: $0) : nil }
        }
        var results = (try? await loop.submit { [state] in detach(state) }.get()) ?? []
        for part in parts.all where part.loop !== loop {
            results += (try? await part.loop.submit { detach(part.state) }.get()) ?? []
        }
        return results
    }

    /// Continues the connections of a predecessor, as soon as their exports are open. Call `listen` afterwards for each
    /// of `addresses`. Connections that this server would not have accepted are closed.
    package func resume(_ handed: HandedState, listeningOn addresses: [ListenAddress]) async {
        let (parts, state, addresses) = (parts, state, addresses.map(\.description))
        func admits(_ socket: HandedState.Socket, isNegotiated: Bool) -> Bool {
            if !addresses.contains(socket.origin.listener) {
                parts.close(socket, "the server no longer listens on \(socket.origin.listener)")
            } else if isNegotiated, parts.options.encryption?.policy == .required || parts.options.access != nil {
                parts.close(socket, "the server now requires TLS")
            } else {
                return true
            }
            return false
        }
        for listener in handed.listeners {
            guard addresses.contains(listener.address) else {
                close(listener.descriptor)
                continue
            }
            parts.handedListeners.withLock { $0[listener.address] = listener.descriptor }
        }
        for export in handed.exports {
            let connections = export.connections.filter { admits($0.socket, isNegotiated: true) }
            guard !connections.isEmpty else { continue }
            resume(export.state, connections, until: .uptimeNanoseconds(handed.deadline))
        }
        let handshakes = handed.handshakes.filter { admits($0.socket, isNegotiated: false) }
        try? await loop.submit { for handshake in handshakes { state.value.adopt(handshake) } }.get()
    }

    private func resume(
        _ export: Bytes, _ connections: [HandedState.Connection<PausedTransmission>], until deadline: NIODeadline
    ) {
        let (parts, state, loop) = (parts, state, loop)
        let opening = parts.directory.resume(export, for: connections.map(\.socket.origin), until: deadline)
        parts.resuming.wrappingAdd(1, ordering: .relaxed)
        // The first result counts.
        let opened = loop.makePromise(of: Directory.Disk.self)
        let timer = loop.scheduleTask(deadline: deadline) {
            opened.fail(OpenFailure(.unavailable, "the cluster has not answered within \(Limits.handoverSeconds) s"))
        }
        opened.completeWithTask { try await opening.value }
        Task {
            do {
                let disk = try await opened.futureResult.get()
                for connection in connections {
                    let isAdopted = try? await loop.flatSubmit { state.value.adopt(connection, of: disk) }.get()
                    if isAdopted != true { await parts.directory.close(disk) }
                }
            } catch {
                for connection in connections { parts.close(connection.socket, "\(error)") }
                Task {
                    guard let late = try? await opening.value else { return }
                    for _ in connections { await parts.directory.close(late) }
                }
            }
            timer.cancel()
            parts.resuming.wrappingSubtract(1, ordering: .relaxed)
        }
    }
}

extension ServerParts {
    /// Closes a connection that cannot continue after a handover.
    func close(_ socket: HandedState.Socket, _ reason: String) {
        reportFailedHandover(of: socket.origin.peer, reason)
        Glibc.close(socket.descriptor)
    }

    func reportFailedHandover(of peer: String, _ reason: String) {
        options.onEvent?(.turnedAway(peer: peer, reason: "not handed over: \(reason)"))
    }
}
