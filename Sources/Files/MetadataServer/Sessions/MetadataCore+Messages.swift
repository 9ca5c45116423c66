import CephSession
import CephWire
import FileWire
import Glibc
import Wire

/// Passes the events of connections to the `LinkTable`, and dispatches the messages that it delivers.
extension MetadataCore: LinkDelegate {
    /// See `CephAuthenticator`.
    package func lastReceived(from client: UInt64, cookie: UInt64) -> UInt64? {
        links[client].flatMap { $0.client.cookie == cookie ? $0.received : nil }
    }

    /// A client has connected, or resumes its link. `capability` is the `mds` capability of its key.
    package func opened(_ connection: SessionID, by client: CephClient, capability: String) {
        let link = links.open(connection, by: client, capability: capability)
        if let session = sessions.session(of: link) { applyPathGrants(of: link, for: session) }
    }

    package func closed(_ connection: SessionID) {
        if let link = links.socketClosed(connection), sessions.session(of: link) == nil { links.close(link) }
    }

    package func acknowledged(_ sequence: UInt64, by connection: SessionID) {
        links.handleAcknowledgement(sequence, by: connection)
    }

    package func received(_ message: CephMessage, from connection: SessionID) {
        links.receive(message, from: connection)
    }

    func handle(_ message: CephMessage, from link: Link) throws {
        switch CephMessage.Kind(rawValue: message.kind) {
        case .session: return try handle(try SessionMessage(message), from: link)
        case .reconnect: return try reconnect(try Reconnect(message), from: link)
        case .managerCommand:
            return links.send(
                CephManager.answer(EOPNOTSUPP, "this server takes no commands: use `ceph fs`", tid: message.tid),
                over: link)
        default: break
        }
        guard let session = sessions.session(of: link) else { return }
        switch CephMessage.Kind(rawValue: message.kind) {
        case .fileRequest: beginRequest(try FileRequest(message), of: session)
        case .capability: try capabilities.apply(try CapabilityUpdate(message), of: session)
        default: for release in try CapabilityRelease.list(in: message) { capabilities.apply(release, of: session) }
        }
        if session.requests.count + session.completions > limits.openRequests {
            throw WireError("it has more than \(limits.openRequests) open requests")
        }
    }

    /// Closes the link of a client that has violated the protocol or a limit, and evicts it if it has a session.
    func abandon(_ link: Link, _ reason: String) {
        if let session = sessions.session(of: link) { return evict(session, reason) }
        environment.log("ended the connection of \(link.client.name): \(reason)")
        links.close(link)
    }
}
