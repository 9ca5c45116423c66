import NBD
import NIOCore
import Protocol
import RBD

/// Makes an export's writes wait for space instead of failing. `SpaceWait` determines their order. A waiting write is
/// not in flight at the image, so it does not delay commands or takeovers. Confined to the image's event loop.
final class WaitingWrites {
    struct Change {
        let request: UnansweredChange.Effect
        let reply: PendingReply
        let submit: (ExportReply) -> Void
    }

    private var wait = SpaceWait<Change>()
    private var reserve = SpaceReserve()
    private var timer: Scheduled<Void>?
    private let image: ImageSession<ExportReply>
    /// Called before each probe.
    var onProbe: () -> Void = {}

    private static let probeInterval = TimeAmount.milliseconds(250)

    init(_ image: ImageSession<ExportReply>) { self.image = image }

    var isWaiting: Bool { !wait.isEmpty }
    var changes: [UnansweredChange] { wait.changes.map { UnansweredChange($0.request, reply: $0.reply) } }

    func begin(
        _ request: UnansweredChange.Effect, on range: Range<UInt64>, _ reply: PendingReply,
        _ submit: @escaping (ExportReply) -> Void
    ) {
        if let entry = wait.begin(Change(request: request, reply: reply, submit: submit), on: range) { start(entry) }
    }

    /// See `SpaceReserve.open`.
    func openReserve() -> Bool { reserve.open(now: image.loop.now) }

    private func start(_ entry: SpaceWait<Change>.Entry) {
        let usesReserve = reserve.take(spaceNeeded(by: entry), now: image.loop.now)
        image.useReserve(usesReserve)
        entry.change.submit(.waiting(WaitingWrite(entry, of: self, usesReserve: usesReserve)))
    }

    /// At most. A clone may copy the whole objects at both ends of a change.
    private func spaceNeeded(by entry: SpaceWait<Change>.Entry) -> UInt64 {
        let header = image.info.header
        let copied = header.parent != nil && header.hasWholeObjects ? 2 * header.objectSize : 0
        if case .zeroes(_, noHole: false) = entry.change.request { return copied }
        return UInt64(entry.range.count) + copied
    }

    fileprivate func finish(_ entry: SpaceWait<Change>.Entry, _ outcome: ImageOutcome, usedReserve: Bool = false) {
        // A write beyond the end of an image that has shrunk fails with the same error.
        let lacksSpace = if case .failed(let errno) = outcome { ExportReply.failure(errno) == .noSpace } else { false }
        if lacksSpace && entry.range.upperBound <= image.size || outcome == .done && wait.isBlocked(entry) {
            if lacksSpace, usedReserve { reserve.exhaust() }
            wait.queueForRetry(entry)
            return scheduleProbe()
        }
        ExportReply.change(entry.change.reply).finish(outcome)
        for next in wait.ended(entry) { retry(next) }
    }

    /// Retries a change, unless its client has gone: the client may have resent the change elsewhere.
    private func retry(_ entry: SpaceWait<Change>.Entry) {
        entry.change.reply.isAwaited ? start(entry) : finish(entry, .failed(errno: Errno.inputOutput))
    }

    private func scheduleProbe() {
        guard timer == nil, isWaiting else { return }
        timer = image.loop.assumeIsolated().scheduleTask(in: Self.probeInterval) { [self] in
            timer = nil
            onProbe()
            for change in wait.take(where: { !$0.reply.isAwaited }) { change.reply.fail(.noSpace) }
            if let entry = wait.probe() { retry(entry) }
            scheduleProbe()
        }
    }
}

/// A change in flight that waits if it finds no space.
package final class WaitingWrite {
    private let entry: SpaceWait<WaitingWrites.Change>.Entry
    private let writes: WaitingWrites
    private let usesReserve: Bool

    fileprivate init(_ entry: SpaceWait<WaitingWrites.Change>.Entry, of writes: WaitingWrites, usesReserve: Bool) {
        (self.entry, self.writes, self.usesReserve) = (entry, writes, usesReserve)
    }

    var reply: PendingReply { entry.change.reply }
    var isAwaited: Bool { entry.change.reply.isAwaited }
    func finish(_ outcome: ImageOutcome) { writes.finish(entry, outcome, usedReserve: usesReserve) }
}
