import Sites
import Wire

/// Decides which images a service looks at, and when. A state machine without I/O. Times are in seconds since 1970.
struct LookQueue {
    /// Everything that makes a look necessary when it changes.
    struct Marks: Hashable {
        var own: MirrorDirectory.Entry?
        var theirs: MirrorDirectory.Entry?
        var fence: SiteTerm?
        /// A hash of the witness and the schedules.
        var settings: Int
    }

    /// A look that is due. `ImageLook` explains the fields.
    struct Start {
        var image: UniqueID
        var copies: Bool
        var isConflictOld: Bool
    }

    private struct Image {
        /// The marks when the last look began.
        var marks: Marks?
        var next: UInt64 = 0
        var lastLook: UInt64 = 0
        /// Set while a look runs; true if it copies.
        var copies: Bool?
        var outcome = ImageLook.Outcome()
        /// When the present problem first occurred.
        var failingSince: UInt64?
        /// Since when each look has had a conflict.
        var conflictSince: UInt64?
    }

    private var images: [UniqueID: Image] = [:]
    private(set) var receivedBytes: UInt64 = 0

    /// The looks to start, given the marks of the images that this service is responsible for. Among the images that
    /// have data to copy, those that are furthest behind go first.
    mutating func start(_ marks: [UniqueID: Marks], now: UInt64) -> [Start] {
        images = images.filter { marks[$0.key] != nil || $0.value.copies != nil }
        var idle: [(id: UniqueID, key: (UInt64, UInt64, UInt64))] = []
        for id in marks.keys where images[id]?.copies == nil {
            let image = images[id] ?? Image()
            // The last look may be in the future after the clock was set back.
            guard image.outcome.isBehind || image.marks != marks[id] || image.next <= now || image.lastLook > now else {
                continue
            }
            idle.append(
                (id, (image.outcome.isBehind ? image.outcome.copiedTime ?? 0 : image.lastLook, id.high, id.low)))
        }
        var free = [true: MirrorLimits.copies, false: MirrorLimits.looks]
        for case let copies? in images.values.map(\.copies) { free[copies, default: 0] -= 1 }
        var started: [Start] = []
        for (id, _) in idle.sorted(by: { $0.key < $1.key }) {
            let copies = images[id]?.outcome.isBehind ?? false
            guard free[copies, default: 0] > 0 else { continue }
            free[copies, default: 0] -= 1
            images[id, default: Image()].copies = copies
            images[id]?.marks = marks[id]
            let isConflictOld = images[id]?.conflictSince.map { now >= $0 + MirrorLimits.conflictSeconds } ?? false
            started.append(Start(image: id, copies: copies, isConflictOld: isConflictOld))
        }
        return started
    }

    mutating func end(_ id: UniqueID, _ outcome: ImageLook.Outcome, now: UInt64) {
        guard var image = images[id] else { return }
        var outcome = outcome
        // While the other site is away, a copy cannot ask for its schedule.
        if outcome.interval == 0, outcome.isCutOff { outcome.interval = image.outcome.interval }
        // A look that only finds the copy behind does not show that copying works again.
        if image.copies == false, outcome.isBehind, outcome.report?.problem.isEmpty == true {
            outcome.report?.problem = image.outcome.report?.problem ?? ""
        }
        let hasFailed = outcome.report?.problem.isEmpty == false
        image.failingSince = hasFailed ? image.failingSince ?? now : nil
        // A problem that lasts is not retried at the short interval for ever.
        let isNew = hasFailed && now < (image.failingSince ?? 0) + 4 * MirrorLimits.lookSeconds
        image.conflictSince = outcome.hasConflict ? image.conflictSince ?? now : nil
        let isWaiting = outcome.hasConflict && !hasFailed
        let pause =
            isWaiting ? MirrorLimits.conflictRetrySeconds : isNew ? MirrorLimits.retrySeconds : MirrorLimits.lookSeconds
        image.next = min(outcome.due ?? .max, now + pause)
        (image.copies, image.outcome, image.lastLook) = (nil, outcome, now)
        images[id] = image
        receivedBytes += outcome.bytes
    }

    func problem(of id: UniqueID) -> String? { images[id]?.outcome.report?.problem }

    /// The last outcome of each image, and for how long it has had a problem.
    func outcomes(now: UInt64) -> [(outcome: ImageLook.Outcome, failingSeconds: UInt64)] {
        images.values.map { ($0.outcome, now - min(now, $0.failingSince ?? now)) }
    }
}
