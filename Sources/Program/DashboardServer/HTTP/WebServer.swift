import ClusterMap
import Glibc
import NIOCore
import NIOHTTP1
import NIOPosix
import SecureTransport
import Synchronization

/// An HTTPS listener with its connections. It has a thread of its own, so that no daemon waits for it.
package final class WebServer: Sendable {
    /// What new connections get.
    package struct Configuration: Sendable {
        let encryption: TLSContext
        let responder: WebResponder

        package init(encryption: TLSContext, responder: WebResponder) {
            (self.encryption, self.responder) = (encryption, responder)
        }
    }

    private struct State {
        /// Nil after the server has stopped.
        var configuration: Configuration?
        var listener: (any Channel)?
        var connections: [(peer: String, channel: any Channel)] = []
    }

    /// Never shut down, because a response may be ready after its server has stopped.
    private static let thread = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    package let endpoint: Endpoint
    private let state: Mutex<State>

    /// Starts listening. The address `::` stands for all addresses.
    package init(at endpoint: Endpoint, _ configuration: Configuration) async throws {
        self.endpoint = endpoint
        state = Mutex(State(configuration: configuration))
        let listener: any Channel
        do {
            listener = try await listen(at: endpoint.host)
        } catch let error as IOError where endpoint.host == "::" && error.errnoCode != EADDRINUSE {
            // This host has no IPv6.
            listener = try await listen(at: "0.0.0.0")
        }
        state.withLock { $0.listener = listener }
    }

    package func use(_ configuration: Configuration) { state.withLock { $0.configuration = configuration } }

    /// Closes the listener and all connections.
    package func stop() async {
        let last = state.withLock { exchange(&$0, with: State()) }
        try? await last.listener?.close()
        for connection in last.connections { try? await connection.channel.close() }
    }

    private func listen(at host: String) async throws -> any Channel {
        try await ServerBootstrap(group: Self.thread)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelOption(.maxMessagesPerRead, value: 1)
            .childChannelInitializer { channel in channel.eventLoop.makeCompletedFuture { try self.accept(channel) } }
            .bind(host: host, port: Int(endpoint.port)).get()
    }

    private func accept(_ channel: any Channel) throws {
        let peer = String((channel.remoteAddress?.ipAddress ?? "").trimmingPrefix("::ffff:"))
        let connection = try state.withLock { state in
            guard let configuration = state.configuration, state.connections.count < WebLimits.connections,
                state.connections.count(where: { $0.peer == peer }) < WebLimits.connectionsPerPeer
            else { throw ChannelError.alreadyClosed }
            let connection = try Self.addHandlers(to: channel, of: peer, configuration)
            state.connections.append((peer, channel))
            return connection
        }
        // A connection counts until its last request has ended, so the limits also bound the requests.
        channel.closeFuture.assumeIsolated().whenComplete { _ in
            guard let response = connection.response else { return self.forget(channel) }
            response.whenComplete { _ in self.forget(channel) }
        }
    }

    private func forget(_ channel: any Channel) {
        state.withLock { $0.connections.removeAll { $0.channel === channel } }
    }

    private static func addHandlers(
        to channel: any Channel, of peer: String, _ configuration: Configuration
    ) throws -> WebConnection {
        var limits = NIOHTTPDecoderLimitConfiguration()
        limits.maxHeaderFieldSize = WebLimits.headerBytes
        limits.maxHeaderListSize = WebLimits.headerBytes
        limits.maxHeaderFieldCount = WebLimits.headerCount
        let encryption = try TLSHandler(configuration.encryption)
        let connection = WebConnection(peer: peer, responder: configuration.responder, encryption: encryption)
        let pipeline = channel.pipeline.syncOperations
        try pipeline.addHandler(encryption)
        try pipeline.configureHTTPServerPipeline(
            withEncoderConfiguration: .init(), withDecoderLimitConfiguration: limits)
        try pipeline.addHandler(connection)
        return connection
    }
}
