import Glibc
import NBD
import NIOCore
import RADOS
import RBD
import Wire

/// Enforces the rate limits of an image, which all its connections to this gateway share. Confined to the image's
/// event loop; `@unchecked Sendable` relies on that.
///
/// The settings are read when the image is opened, whenever a notification says that its header has changed, and at
/// intervals in case a notification was lost.
final class ExportLimits: @unchecked Sendable {
    typealias Request = (reply: PendingReply, start: (_ now: UInt64) -> Void)

    /// Nil while there are no limits. Requests then bypass this object.
    private(set) var gate: RateGate<Request>?
    private var limits: RateLimits?
    private let loop: any EventLoop
    /// The open sessions of the image. The settings are read through the latest.
    private var sessions: [ImageSession<ExportReply>] = []
    private var refresh: RepeatedTask?
    private var timer: Scheduled<Void>?
    /// The time for which the timer is set.
    private var timerTime: UInt64 = 0
    private var isReading = false
    /// The settings have changed again while they were being read.
    private var needsAnotherRead = false

    /// How often settings are read without a notification.
    private static let refreshInterval = TimeAmount.seconds(60)

    init(on loop: any EventLoop) { self.loop = loop }

    /// Reads the limits through a session that was just opened, and follows them until `remove`.
    func add(_ session: ImageSession<ExportReply>) async throws {
        let known = try await Self.read(through: session)
        try await loop.submit { [self] in
            sessions.append(session)
            session.onChangeNotice = { [weak self] in self?.reload() }
            apply(known)
            guard refresh == nil else { return }
            session.connection.followClientSettings(for: self) { [weak self] in self?.reload() }
            refresh = loop.scheduleRepeatedTask(initialDelay: Self.refreshInterval, delay: Self.refreshInterval) {
                [weak self] _ in self?.reload()
            }
        }.get()
    }

    func remove(_ session: ImageSession<ExportReply>) { sessions.removeAll { $0 === session } }

    private static func read(through session: ImageSession<ExportReply>) async throws -> RateLimits {
        // The image may have been migrated since. A pool's settings are in its default namespace.
        let pool = session.connection
        let own = try await session.images.settings(of: session.info)
        let wholePool = try await pool.sibling(pool.id, namespace: "")
        return RateLimits(
            own: own, shared: try await Images(pool: wholePool).poolSettings(), general: await pool.clientSettings())
    }

    /// Reads the settings again.
    func reload() {
        guard let session = sessions.last else { return }
        guard !isReading else { return needsAnotherRead = true }
        isReading = true
        loop.makeFutureWithTask { try await Self.read(through: session) }.assumeIsolated().whenComplete {
            [weak self] result in
            guard let self else { return }
            isReading = false
            // If they cannot be read, the known limits stay in force.
            if case .success(let limits) = result { apply(limits) }
            if needsAnotherRead {
                needsAnotherRead = false
                reload()
            }
        }
    }

    /// Lets the waiting requests proceed at once.
    func lift() { apply(RateLimits([:])) }

    private func apply(_ limits: RateLimits) {
        guard limits != self.limits else { return }
        self.limits = limits
        if gate == nil { gate = RateGate(limits, now: Self.now) } else { gate?.change(to: limits, now: Self.now) }
        admitWaiting()
    }

    /// Calls `body` as soon as the limits allow, with the nanoseconds that it has waited.
    func throttle(isRead: Bool, length: UInt64, for reply: PendingReply, _ body: @escaping (UInt64) -> Void) {
        let arrived = Self.now
        guard gate?.admit((reply, { body($0 - arrived) }), isRead: isRead, length: length, now: arrived) == false else {
            return body(0)
        }
        scheduleTimer()
    }

    /// Fails the waiting requests whose client has gone.
    func cancelAbandonedRequests() {
        for request in gate?.remove(where: { !$0.reply.isAwaited }) ?? [] { request.reply.fail(.inputOutput) }
    }

    /// The next request that may proceed, and the current time.
    private func takeAdmittedRequest() -> (body: (UInt64) -> Void, now: UInt64)? {
        let now = Self.now
        return gate?.next(now: now).map { ($0.start, now) }
    }

    private func admitWaiting() {
        timer?.cancel()
        timer = nil
        while let (body, now) = takeAdmittedRequest() { body(now) }
        if gate?.isOpen == true { gate = nil }
        scheduleTimer()
    }

    private func scheduleTimer() {
        guard let time = gate?.wakeUp else { return }
        // A timer that was set for a long-delayed read may fire too late for a later write, so an earlier deadline
        // replaces it.
        guard timer == nil || time + 1_000_000 < timerTime else { return }
        timer?.cancel()
        timerTime = time
        timer = loop.assumeIsolated().scheduleTask(in: .nanoseconds(max(0, Int64(time) - Int64(Self.now)))) {
            [weak self] in
            self?.timer = nil
            self?.admitWaiting()
        }
    }

    /// The image is being closed; no requests wait.
    func stop() {
        refresh?.cancel()
        timer?.cancel()
    }

    private static var now: UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
    }
}
