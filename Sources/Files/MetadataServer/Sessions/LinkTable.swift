import CephSession
import CephWire
import DequeModule
import FileStore
import FileWire
import Glibc
import Wire

/// A lossless connection to a client. It survives the loss of a socket, but not a restart of the server.
final class Link {
    let client: CephClient
    /// The `mds` capability of the client's newest ticket.
    var capability: String
    var connection: SessionID?
    /// The sequence numbers of the last outgoing and incoming messages.
    var (queued, received): (UInt64, UInt64) = (0, 0)
    /// The number of the last message that has reached the client.
    var acknowledged: UInt64 = 0
    var unacknowledged: Deque<CephMessage> = []
    /// The messages that open or keep a session, which are handled even during a takeover.
    var control: Deque<CephMessage> = []
    /// Called when `control` has been drained.
    var afterControl: (() -> Void)?
    /// All other incoming messages, in order.
    var inbox: Deque<CephMessage> = []
    /// The bytes of all these queues, and of the messages that wait for the log.
    var queuedBytes = 0
    var isDraining = false
    var isPaused = false
    var isClosed = false
    var lastHeard: UInt64

    init(_ client: CephClient, capability: String, now: UInt64) {
        (self.client, self.capability, lastHeard) = (client, capability, now)
    }
}

extension CephMessage {
    fileprivate var queuedBytes: Int { front.count + data.count + 128 }
}

/// Receives the messages of a `LinkTable`.
protocol LinkDelegate: AnyObject {
    /// Handles a message. If this throws `RowsNotLoaded`, the table delivers the message again later. For any other
    /// error, the table calls `abandon`.
    func handle(_ message: CephMessage, from link: Link) throws
    func abandon(_ link: Link, _ reason: String)
}

/// The links to all clients. It delivers each message once and in order, even if sockets break.
///
/// It sends a message only after all earlier changes are durable. Before `activate`, it delivers only control messages.
final class LinkTable: ServerComponent {
    let context: ServerContext
    private unowned let delegate: any LinkDelegate
    /// By the clients' global IDs.
    private var links: [UInt64: Link] = [:]
    private var connections: [SessionID: Link] = [:]
    private var isActive = false

    init(_ context: ServerContext, delegate: any LinkDelegate) {
        self.context = context
        self.delegate = delegate
    }

    subscript(client: UInt64) -> Link? { links[client] }

    func activate() {
        isActive = true
        for (_, link) in links.sorted(by: { $0.key < $1.key }) { drainSoon(link) }
    }

    func shutdown() { (links, connections) = ([:], [:]) }

    /// Treats all clients as if they had just sent a message.
    func resetSilence() { for link in links.values { link.lastHeard = now } }

    /// The server stops reading from a client while its inbox has this many messages.
    private static let inboxLimit = 4096

    /// Resumes the client's link on a new connection, or replaces it with a new link.
    func open(_ connection: SessionID, by client: CephClient, capability: String) -> Link {
        let previous = links[client.number]
        if let resumed = client.resumesAfter, let link = previous {
            detachSocket(of: link)
            (link.connection, link.capability, link.isPaused) = (connection, capability, false)
            connections[connection] = link
            handleAcknowledgement(resumed, by: connection)
            for message in link.unacknowledged { environment.send(message, to: connection) }
            return link
        }
        if let previous { close(previous) }
        let link = Link(client, capability: capability, now: now)
        (link.connection, links[client.number], connections[connection]) = (connection, link, link)
        return link
    }

    /// Returns the link that has lost its socket. The client can resume it.
    func socketClosed(_ connection: SessionID) -> Link? {
        let link = connections.removeValue(forKey: connection)
        link?.connection = nil
        return link
    }

    /// Ends a link. The client cannot resume it.
    func close(_ link: Link) {
        detachSocket(of: link)
        (link.isClosed, link.inbox, link.control, link.unacknowledged) = (true, [], [], [])
        link.afterControl = nil
        if links[link.client.number] === link { links[link.client.number] = nil }
    }

    private func detachSocket(of link: Link) {
        guard let connection = link.connection else { return }
        (link.connection, connections[connection]) = (nil, nil)
        environment.close(connection)
    }

    func handleAcknowledgement(_ sequence: UInt64, by connection: SessionID) {
        guard let link = connections[connection] else { return }
        while let first = link.unacknowledged.first, first.sequence <= sequence {
            link.acknowledged = first.sequence
            link.queuedBytes -= link.unacknowledged.removeFirst().queuedBytes
        }
    }

    /// Sends a message once all changes so far are durable.
    func send(_ message: CephMessage, over link: Link?) {
        guard let link, !link.isClosed else { return }
        link.queuedBytes += message.queuedBytes
        link.queued += 1
        store.whenDurable { [self, sequence = link.queued] in
            guard !link.isClosed else { return }
            precondition(
                sequence == (link.unacknowledged.last?.sequence ?? link.acknowledged) + 1,
                "message \(sequence) to \(link.client.name) is out of order")
            var numbered = message
            (numbered.sequence, numbered.acknowledged) = (sequence, link.received)
            link.unacknowledged.append(numbered)
            if let connection = link.connection { environment.send(numbered, to: connection) }
        }
    }

    func receive(_ message: CephMessage, from connection: SessionID) {
        guard let link = connections[connection] else { return }
        handleAcknowledgement(message.acknowledged, by: connection)
        link.lastHeard = now
        guard message.sequence > link.received else { return }
        link.received = message.sequence
        switch CephMessage.Kind(rawValue: message.kind) {
        case .session where (try? SessionMessage(message))?.operation == .requestClose: link.inbox.append(message)
        case .session, .reconnect, .managerCommand: link.control.append(message)
        case .fileRequest, .capability, .release: link.inbox.append(message)
        // Ignore metrics and dentry leases. This server grants no leases.
        default: return
        }
        link.queuedBytes += message.queuedBytes
        guard link.queuedBytes <= limits.queuedBytes else {
            return delegate.abandon(link, "too many of its messages wait")
        }
        // Never pause during a takeover, because the reconnect message may not have been read yet.
        if isActive, link.inbox.count >= Self.inboxLimit { setPaused(true, link) }
        drainSoon(link)
    }

    private func setPaused(_ isPaused: Bool, _ link: Link) {
        guard link.isPaused != isPaused else { return }
        link.isPaused = isPaused
        if let connection = link.connection { environment.setReading(!isPaused, from: connection) }
    }

    private func drainSoon(_ link: Link) {
        guard !link.isDraining else { return }
        link.isDraining = true
        scheduler.addTask { [self] in drain(link) }
    }

    /// Handles one message at a time, so that clients are served round-robin.
    private func drain(_ link: Link) {
        precondition(link.isDraining && link.queuedBytes >= 0, "the link to \(link.client.name) is inconsistent")
        let isControl = !link.control.isEmpty
        if !isControl { link.afterControl.take()?() }
        guard let message = link.control.first ?? (isActive ? link.inbox.first : nil) else {
            link.isDraining = false
            return setPaused(false, link)
        }
        guard link.queuedBytes <= limits.queuedBytes else {
            return delegate.abandon(link, "it does not read its messages")
        }
        do {
            try delegate.handle(message, from: link)
        } catch let missing as RowsNotLoaded {
            return store.whenLoaded(missing) { [self] in scheduler.addTask { [self] in drain(link) } }
        } catch {
            return delegate.abandon(link, "\(error)")
        }
        guard !link.isClosed else { return }
        link.queuedBytes -= (isControl ? link.control.removeFirst() : link.inbox.removeFirst()).queuedBytes
        scheduler.addTask { [self] in drain(link) }
    }
}
