import ClusterMap
import Glibc
import NIOCore
import NIOHTTP1
import NIOPosix
import S3
import SecureTransport
import Wire

/// Serves S3 over HTTP. A server runs entirely on one event loop, which should be that of the cluster client.
public final class S3Server: Sendable {
    private let loop: any EventLoop
    private let state: NIOLoopBound<GatewayState>

    /// Creates a server that does not listen yet. `connections` is the maximum number of concurrent clients.
    public init(
        _ service: S3Service, connections: Int, on loop: any EventLoop, report: @escaping @Sendable (String) -> Void
    ) async {
        self.loop = loop
        let made = loop.submit {
            let state = GatewayState(service, connections: connections, on: loop, report: report)
            state.startTimeoutChecks()
            return NIOLoopBound(state, eventLoop: loop)
        }
        do { state = try await made.get() } catch { preconditionFailure("the event loop is shut down: \(error)") }
    }

    /// Starts accepting connections. Returns the bound endpoint, with the port that the system chose. Errors name the
    /// address.
    public func listen(at endpoint: Endpoint) async throws(S3ListenFailure) -> Endpoint {
        let state = state
        var limits = NIOHTTPDecoderLimitConfiguration()
        limits.maxHeaderFieldSize = GatewayLimits.maxHeaderFieldBytes
        limits.maxHeaderListSize = GatewayLimits.maxHeaderListBytes
        limits.maxHeaderFieldCount = GatewayLimits.maxHeaderCount
        // Watermarks of 1 pause a response until the socket has taken all earlier data, so that queued data stays
        // within the memory budget.
        let marks = ChannelOptions.Types.WriteBufferWaterMark(low: 1, high: 1)
        let reads = AdaptiveRecvByteBufferAllocator(minimum: 2048, initial: 2048, maximum: GatewayLimits.readBytes)
        let bootstrap = ServerBootstrap(group: loop)
            .serverChannelOption(.backlog, value: 1024)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelOption(.autoRead, value: false)
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelOption(.socketOption(.so_keepalive), value: 1)
            .childChannelOption(.allowRemoteHalfClosure, value: true)
            .childChannelOption(.recvAllocator, value: reads)
            .childChannelOption(.maxMessagesPerRead, value: 1)
            .childChannelOption(.writeBufferWaterMark, value: marks)
            .childChannelInitializer { [limits] channel in
                channel.eventLoop.makeCompletedFuture {
                    guard let (responseWriter, connection) = try state.value.accept() else {
                        throw ConnectionRejected()
                    }
                    let pipeline = channel.pipeline.syncOperations
                    try pipeline.addHandler(
                        InboundHandler(responseWriter) { [unowned connection] in connection.admitBytes($0) })
                    try pipeline.addHandler(ByteToMessageHandler(HTTPRequestDecoder(limitConfiguration: limits)))
                    try pipeline.addHandler(connection)
                }
            }
        do {
            let channel = try await bootstrap.bind(host: endpoint.host, port: Int(endpoint.port)).get()
            guard try await loop.submit({ state.value.add(channel) }).get() else {
                try await channel.close().get()
                throw S3ListenFailure("cannot listen on \(endpoint): the gateway is stopping")
            }
            return Endpoint(host: endpoint.host, port: UInt16(channel.localAddress?.port ?? Int(endpoint.port)))
        } catch let error as S3ListenFailure {
            throw error
        } catch {
            let reason =
                switch (error as? IOError)?.errnoCode {
                case EADDRINUSE: "another program listens there: stop it or choose another port"
                case EADDRNOTAVAIL: "not an address of this machine"
                case EACCES: "permission denied: choose a port above 1023"
                default: "\(error)"
                }
            throw S3ListenFailure("cannot listen on \(endpoint): \(reason)")
        }
    }

    /// The gateway's metrics for Prometheus.
    package func metrics() async -> Bytes {
        let state = state
        guard
            let (service, count) = try? await loop.submit({ (state.value.service, state.value.connectionCount) }).get()
        else {
            return .empty
        }
        return service.metrics(connections: count)
    }

    /// Uses this TLS context for all new connections.
    public func use(_ encryption: TLSContext) async {
        let state = state
        try? await loop.submit { state.value.encryption = encryption }.get()
    }

    /// Stops accepting, finishes running requests, and closes the connections. After `bound`, it aborts the remaining
    /// ones and returns.
    public func stop(within bound: Duration) async {
        let state = state
        let stopped = loop.flatSubmit { state.value.stop(within: TimeAmount(bound)) }
        try? await stopped.get()
    }
}

/// Why a server cannot listen: one line that names the address and what to do.
public struct S3ListenFailure: Error, Hashable, Sendable, CustomStringConvertible {
    public let description: String
    init(_ description: String) { self.description = description }
}

/// Why an accepted connection is closed at once.
private struct ConnectionRejected: Error {}
