import NIOCore
import Protocol
import RBD
import Synchronization

/// Collects data for a gateway's reports: the clients on all its event loops, and its takeovers of images.
public final class GatewayActivity: Sendable {
    private struct State {
        var loops: [LoopActivity] = []
        var takeovers: [GatewayReport.Takeover] = []
        var events: [GatewayReport.Incident] = []
        var onChange: @Sendable () -> Void = {}
        var ceph = CephImages()
        var interruptedRollbacks: [String] = []
    }
    private let state = Mutex(State())
    /// The cache that the clones on all loops share.
    package let parentCache = ParentCache()

    init() {}

    /// Registers another event loop under this number.
    func registerLoop(_ number: Int, on loop: any EventLoop) -> LoopActivity {
        let use = LoopActivity(number, on: loop, for: self)
        state.withLock { $0.loops.append(use) }
        return use
    }

    /// Calls `body` with every change from now on, on any thread.
    package func onChange(_ body: @escaping @Sendable () -> Void) { state.withLock { $0.onChange = body } }

    func notifyChange() { state.withLock(\.onChange)() }

    func recordTakeover(_ spec: ImageSpec, from former: ImageOwner) {
        state.withLock { state in
            if state.takeovers.count == MonitorLimits.gatewayTakeovers { state.takeovers.removeFirst() }
            state.takeovers.append(.init(image: spec.description, previousOwner: ImageSpec.displayName(former.name)))
        }
        notifyChange()
    }

    func recordEvent(_ spec: ImageSpec, _ text: String) {
        state.withLock { state in
            if state.events.count == MonitorLimits.gatewayTakeovers { state.events.removeFirst() }
            state.events.append(.init(image: spec.description, text: text))
        }
        notifyChange()
    }

    /// Adds the clients, their loads and troubles, and the lines for the cluster's log to a gateway's report.
    package func fillReport(_ report: inout GatewayReport) async {
        let all = await queryAllLoops { $0.sample() }
        report.use(all.flatMap(\.exports))
        report.setLoads(all.flatMap(\.loads) + state.withLock(\.ceph.loads))
        (report.displaced, report.waiting) = (all.flatMap(\.displaced), all.flatMap(\.waiting))
        report.closedAtRestart = .init(all.flatMap(\.closedAtRestart))
        addPendingLogLines(to: &report)
    }

    /// Adds the lines for the cluster's log that the monitors have not received.
    package func addPendingLogLines(to report: inout GatewayReport) {
        (report.takeovers, report.events) = state.withLock { ($0.takeovers, $0.events) }
    }

    /// Drops the log lines of a report that the monitors have received, so that they are not sent again.
    package func reported(_ report: GatewayReport) {
        state.withLock {
            $0.takeovers.removeFirst(min(report.takeovers.count, $0.takeovers.count))
            $0.events.removeFirst(min(report.events.count, $0.events.count))
        }
    }

    /// Updates the statistics of Ceph's clients, if this gateway reports them.
    package func update(_ uses: [NamedImageUse]) { state.withLock { $0.ceph.update(uses) } }

    /// The statistics of the images that are in use.
    package func statistics() async -> [(spec: ImageSpec, statistics: ImageStatistics)] {
        await queryAllLoops(\.statistics).flatMap { $0 } + state.withLock(\.ceph.statistics)
    }

    /// The request to an image that has waited longest, and what it waits for.
    package func longestWait() async -> (seconds: UInt64, reason: String)? {
        await queryAllLoops(\.longestWait).compactMap(\.self).max { $0.seconds < $1.seconds }
    }

    /// The images with a request that has waited for so long.
    package func images(waitingFor seconds: UInt64) async -> [String] {
        Set(await queryAllLoops { $0.images(waitingFor: seconds) }.joined()).sorted()
    }

    /// A line for each client whose image is in a place that the gateway's key does not allow.
    package func cutOffClients() async -> [String] { await queryAllLoops(\.cutOffClients).flatMap(\.self) }

    /// A line for each NVMe path that keeps taking its image back.
    package func competingPaths() async -> [String] { await queryAllLoops(\.competingPaths).flatMap(\.self) }

    /// As the last search has found them.
    package var interruptedRollbacks: [String] {
        get { state.withLock(\.interruptedRollbacks) }
        set { state.withLock { $0.interruptedRollbacks = newValue } }
    }

    /// See `ImageExport.answer`.
    func answer(_ device: DeviceQuery, about identity: ImageIdentity) async -> [String] {
        await queryAllLoops { $0.answer(device, about: identity) }.flatMap(\.self)
    }

    /// Lets all requests that wait for rate limits proceed.
    func liftRateLimits() { for use in state.withLock(\.loops) { use.loop.execute { use.liftRateLimits() } } }

    /// The number of each loop, and the percentage of time that it was recently busy.
    func loopUtilization() async -> [(number: Int, busy: Int)] { await queryAllLoops { ($0.number, $0.busy) } }

    /// Asks all loops, except those that have ended.
    private func queryAllLoops<Reply: Sendable>(_ query: @escaping @Sendable (LoopActivity) -> Reply) async -> [Reply] {
        var replies: [Reply] = []
        for use in state.withLock(\.loops) {
            if let reply = try? await use.loop.submit({ query(use) }).get() { replies.append(reply) }
        }
        return replies
    }
}
