import NIOCore
import S3
import SecureTransport
import Wire

/// The connections and listeners of one gateway, confined to its event loop.
final class GatewayState {
    let service: S3Service
    let executor: LoopExecutor
    /// The TLS context for new connections; nil without TLS.
    var encryption: TLSContext?
    private let loop: any EventLoop
    private let maxConnections: Int
    private let logLine: @Sendable (String) -> Void
    private var connections: [ObjectIdentifier: S3Connection] = [:]
    private var listeners: [any Channel] = []
    private(set) var isStopping = false
    private var whenStopped: EventLoopPromise<Void>?
    private var hasReportedRefusal = false
    private var timeoutChecks: RepeatedTask?
    /// The cached `Date` header, and its expiry.
    private var cachedDate: (text: String, until: NIODeadline) = ("", .uptimeNanoseconds(0))

    init(_ service: S3Service, connections: Int, on loop: any EventLoop, report: @escaping @Sendable (String) -> Void) {
        (self.service, self.loop, maxConnections, logLine) = (service, loop, connections, report)
        executor = LoopExecutor(loop)
    }

    var connectionCount: Int { connections.count }

    func report(_ line: String) { logLine(line) }

    /// The current time in header format.
    var date: String {
        let now = NIODeadline.now()
        if now >= cachedDate.until { cachedDate = (service.dateHeader, now + .milliseconds(500)) }
        return cachedDate.text
    }

    func startTimeoutChecks() {
        let period = TimeAmount.seconds(GatewayLimits.checkSeconds)
        let state = NIOLoopBound(self, eventLoop: loop)
        timeoutChecks = loop.scheduleRepeatedTask(initialDelay: period, delay: period) { _ in
            let (now, isUnderPressure) = (NIODeadline.now(), state.value.service.memory.isUnderPressure)
            state.value.hasReportedRefusal = false
            for connection in Array(state.value.connections.values) {
                connection.checkTimeout(now, isUnderPressure: isUnderPressure)
            }
        }
    }

    /// Creates the response writer and the handler for an accepted connection. Returns nil if there are too many.
    func accept() throws -> (responseWriter: ResponseWriter, connection: S3Connection)? {
        guard !isStopping else { return nil }
        let size = GatewayLimits.connectionMemory + (encryption == nil ? 0 : GatewayLimits.encryptionMemory)
        guard connections.count < maxConnections, let lease = service.memory.admit(size) else {
            logRefusedClient()
            return nil
        }
        let session = try encryption.map { context in
            try TLSSession(acceptor: context, choose: { $0.firstIndex(of: "http/1.1") })
        }
        let responseWriter = ResponseWriter(session)
        let connection = S3Connection(self, responseWriter, lease)
        connections[ObjectIdentifier(connection)] = connection
        return (responseWriter, connection)
    }

    /// Logs that the gateway is overloaded, at most once per timeout check.
    func logRefusedClient() {
        if !hasReportedRefusal {
            report("clients are refused: the limit of \(connections.count) connections is reached")
        }
        hasReportedRefusal = true
    }

    func connectionDidClose(_ connection: S3Connection) {
        connections[ObjectIdentifier(connection)] = nil
        if isStopping, connections.isEmpty { completeShutdown() }
    }

    func add(_ listener: any Channel) -> Bool {
        guard !isStopping else { return false }
        listeners.append(listener)
        return true
    }

    /// Stops accepting, and lets running requests finish. The future succeeds when all connections are closed, at the
    /// latest after `bound`.
    func stop(within bound: TimeAmount) -> EventLoopFuture<Void> {
        if let whenStopped { return whenStopped.futureResult }
        isStopping = true
        let promise = loop.makePromise(of: Void.self)
        whenStopped = promise
        for listener in listeners { listener.close(promise: nil) }
        listeners = []
        for connection in Array(connections.values) { connection.stop() }
        let cutOff = loop.assumeIsolated().scheduleTask(in: bound) { [self] in
            for connection in Array(connections.values) { connection.closeImmediately() }
            completeShutdown()
        }
        promise.futureResult.assumeIsolated().whenComplete { _ in cutOff.cancel() }
        if connections.isEmpty { completeShutdown() }
        return promise.futureResult
    }

    private func completeShutdown() {
        timeoutChecks?.cancel()
        timeoutChecks = nil
        whenStopped?.succeed()
    }
}
