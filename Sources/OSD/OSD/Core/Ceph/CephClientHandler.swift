import CephSession
import CephWire
import ClusterMap
import Protocol
import Wire

/// The connections of Ceph clients to an OSD.
package protocol CephConnections: AnyObject {
    func send(_ message: CephMessage, to session: SessionID)
    /// Closes a connection. No more events arrive for it.
    func close(_ session: SessionID)
    /// See `CephLookups.isNeeded`.
    func isNeeded(_ lookup: CephLookup) -> Bool
    /// Starts a lookup. Its result is passed to `CephClientHandler.handleLookupResult`, after this call has returned.
    func lookUp(_ lookup: CephLookup, _ ticket: CephRequests.Ticket)
    /// Writes a line to the log.
    func report(_ line: String)
}

extension CephConnections {
    package func isNeeded(_ lookup: CephLookup) -> Bool { true }
}

/// Serves Ceph clients at an OSD. Translates their requests into ordinary requests to the core, and the core's replies
/// into Ceph's format. Does no I/O, so it also runs in the simulation.
package final class CephClientHandler<Environment: OSDEnvironment> {
    private unowned let core: OSDCore<Environment>
    private unowned let connections: any CephConnections
    private var requests: CephRequests
    private var maps = CephMaps()

    package init(_ core: OSDCore<Environment>, _ connections: any CephConnections) {
        requests = CephRequests(classes: core.classes)
        (self.core, self.connections) = (core, connections)
        if let map = core.map { maps.follow(map, nil) }
    }

    // MARK: From the core

    package func send(_ message: Message, to session: SessionID) {
        switch message {
        case .operationReply(let reply):
            do throws(WireError) {
                for answer in try requests.answers(
                    to: reply, on: session, epoch: core.epoch, now: core.nowMicroseconds)
                {
                    connections.send(answer, to: session)
                }
            } catch {
                disconnectClient(session, because: "invalid reply: \(error)")
            }
            if case .misdirected = reply.outcome { sendMap(session) }
        case .watchEvent(let event):
            if let event = requests.event(event, for: session) { connections.send(event, to: session) }
        default: break
        }
    }

    /// Closes a session at the core's request.
    package func close(_ session: SessionID) {
        connections.close(session)
        requests.closed(session)
    }

    /// The core has advanced to a new map.
    package func mapsReceived(_ newest: OSDMap, _ increments: [OSDMap.Increment]) {
        maps.follow(newest, increments.count == 1 ? increments[0] : nil)
        // Clients normally do not ask for maps. But PGs drop requests in a new interval, so waiting clients need this
        // map.
        guard maps.lastMove == maps.epoch else { return }
        // A client may wait for an OSD on a dead host. If its monitor was there too, it gets this map from nobody else.
        let mayHaveLostHost = increments.flatMap(\.changedOSDs).contains { osd in
            newest.osds[osd].map { !$0.isUp && !$0.isKnownDead } ?? false
        }
        for session in mayHaveLostHost ? requests.sessions : requests.waiting { sendMap(session) }
    }

    private func sendMap(_ session: SessionID) {
        guard requests.markMapSent(maps.epoch, session), let map = maps.newest() else { return }
        connections.send(map, to: session)
    }

    /// To be called several times a second.
    package func tick() {
        requests.limitWaitingRequests()
        resumeReadyRequests(of: nil)
        let (now, epoch) = (core.nowMicroseconds, core.epoch)
        for session in requests.overdue(now: now, epoch: epoch, since: { core.interval(ofLed: $0) }) {
            disconnectClient(session, because: "it has not sent a request again")
        }
    }

    // MARK: Requests that wait

    /// Resumes the requests that are ready, for one session or for all.
    private func resumeReadyRequests(of session: SessionID?) {
        let due = requests.takeDue(of: session, now: core.nowMicroseconds, epoch: core.epoch) { [core] pg in
            core.hosted[pg]?.hasSpace ?? true
        }
        for (request, session) in due.requests { core.received(.operation(request), from: session) }
        for (lookup, request, ticket) in due.lookups {
            if let errno = denial(to: lookup, for: request, on: ticket.session) {
                lookedUp(ticket, .failed(errno))
            } else {
                connections.lookUp(lookup, ticket)
            }
        }
        for session in due.resends {
            disconnectClient(session, because: "there is space now for writes that it must send again")
        }
    }

    /// The errno with which a lookup is refused, if any. The OSD looks up with its own key, so the client's rights are
    /// checked here.
    private func denial(to lookup: CephLookup, for request: OperationRequest, on session: SessionID) -> Int32? {
        guard core.allows(request, on: session) else { return Errno.notPermitted }
        core.fence.record(request.id.client, on: session)
        guard !core.isBlocklisted(request.id.client) else { return Errno.blocklisted }
        guard case .source(let locator, let snap, _) = lookup else { return nil }
        guard let object = locator.object, object != request.object || snap != .head else { return Errno.invalid }
        guard core.map?.pools[locator.pool] != nil else { return Errno.noEntry }
        let pg = PGID(pool: locator.pool, seed: 0)
        let read = OperationRequest(id: request.id, epoch: request.epoch, group: pg, object: object, steps: [.stat])
        return core.allows(read, on: session) ? nil : Errno.notPermitted
    }

    /// Handles the result of a lookup.
    package func lookedUp(_ ticket: CephRequests.Ticket, _ result: CephLookup.Result) {
        let refusal = requests.lookedUp(ticket, result, epoch: core.epoch) { [core] in
            core.allows($0, on: ticket.session)
        }
        if let refusal { connections.send(refusal, to: ticket.session) }
        // If the cluster does not answer, retry at the next tick.
        if case .retry = result { return }
        resumeReadyRequests(of: ticket.session)
    }

    /// See `CephRequests.imageUse`.
    package var imageUse: Bytes { requests.imageUse(at: core.id, now: core.nowMicroseconds) }

    // MARK: From clients

    /// A client has connected. Returns false if its address does not identify it; the connection must then be closed.
    package func opened(_ session: SessionID, by client: CephClient) -> Bool {
        guard requests.opened(session, by: client) else { return false }
        let addresses = [client.address.host, client.source].compactMap(\.numeric)
        core.opened(session, by: .client(client.name), authenticatedPeer: client.authenticatedPeer, at: addresses)
        return true
    }

    package func received(_ message: CephMessage, from session: SessionID) {
        if message.kind == CephMessage.Kind.managerCommand.rawValue {
            connections.send(
                CephManager.answer(Errno.notSupported, "OSDs take no commands from Ceph's clients", tid: message.tid),
                to: session)
        }
        // Other messages from clients need no reply.
        guard message.kind == CephMessage.Kind.request.rawValue else { return }
        do throws(WireError) {
            let request = try CephObjectRequest(message)
            if request.epoch < maps.lastMove { sendMap(session) }
            let outcome = try requests.translate(
                request, from: session, epoch: core.epoch, now: core.nowMicroseconds,
                allows: { [core] in core.allows($0, on: session) },
                isNeeded: { [connections] in connections.isNeeded($0) })
            switch outcome {
            case .perform(let operation): core.received(.operation(operation), from: session)
            case .answer(let answer): connections.send(answer, to: session)
            case .needsLookup: resumeReadyRequests(of: session)
            case .postponed: break
            }
        } catch { disconnectClient(session, because: "\(error)") }
    }

    /// Handles a client's disconnect.
    package func closed(_ session: SessionID) {
        requests.closed(session)
        core.closed(session)
    }

    /// Closes a session and notifies the core.
    private func disconnectClient(_ session: SessionID, because reason: String) {
        connections.report("ended the connection of a Ceph client: \(reason)")
        connections.close(session)
        closed(session)
    }
}
