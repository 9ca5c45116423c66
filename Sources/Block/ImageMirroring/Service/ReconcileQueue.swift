import Sites
import Wire

/// Decides which images a service reconciles, and when. A state machine without I/O. Times are in seconds since 1970.
struct ReconcileQueue {
    /// An image must be reconciled whenever one of these values changes.
    struct Inputs: Hashable {
        var own: MirrorDirectory.Entry?
        var remote: MirrorDirectory.Entry?
        var fence: SiteTerm?
        /// A hash of the witness and the schedules.
        var settings: Int
    }

    /// A reconciliation that is due. `ImageReconciler` explains the fields.
    struct DueReconciliation {
        var image: UniqueID
        var copies: Bool
        var isConflictOld: Bool
    }

    private struct Image {
        /// The inputs when the last reconciliation began.
        var inputs: Inputs?
        var next: UInt64 = 0
        var lastRun: UInt64 = 0
        /// Nil while the image is idle. Otherwise, whether the running reconciliation copies data.
        var copies: Bool?
        var outcome = ImageReconciler.Outcome()
        /// When the current problem first occurred.
        var failingSince: UInt64?
        /// When the current series of conflicts began.
        var conflictSince: UInt64?
    }

    private var images: [UniqueID: Image] = [:]
    private(set) var receivedBytes: UInt64 = 0

    /// The reconciliations to start now. `inputs` has the images that this service is responsible for. Among the images
    /// with data to copy, those with the largest lag go first.
    mutating func startDueReconciliations(_ inputs: [UniqueID: Inputs], now: UInt64) -> [DueReconciliation] {
        images = images.filter { inputs[$0.key] != nil || $0.value.copies != nil }
        var idle: [(id: UniqueID, key: (UInt64, UInt64, UInt64))] = []
        for id in inputs.keys where images[id]?.copies == nil {
            let image = images[id] ?? Image()
            // The last run may be in the future after the clock was set back.
            guard image.outcome.isBehind || image.inputs != inputs[id] || image.next <= now || image.lastRun > now
            else {
                continue
            }
            idle.append(
                (id, (image.outcome.isBehind ? image.outcome.copiedTime ?? 0 : image.lastRun, id.high, id.low)))
        }
        var free = [true: MirrorLimits.copies, false: MirrorLimits.reconciliations]
        for case let copies? in images.values.map(\.copies) { free[copies, default: 0] -= 1 }
        var started: [DueReconciliation] = []
        for (id, _) in idle.sorted(by: { $0.key < $1.key }) {
            let copies = images[id]?.outcome.isBehind ?? false
            guard free[copies, default: 0] > 0 else { continue }
            free[copies, default: 0] -= 1
            images[id, default: Image()].copies = copies
            images[id]?.inputs = inputs[id]
            let isConflictOld = images[id]?.conflictSince.map { now >= $0 + MirrorLimits.conflictSeconds } ?? false
            started.append(DueReconciliation(image: id, copies: copies, isConflictOld: isConflictOld))
        }
        precondition(free.values.allSatisfy { $0 >= 0 }, "more reconciliations run than the limits allow: \(free)")
        return started
    }

    mutating func recordOutcome(_ id: UniqueID, _ outcome: ImageReconciler.Outcome, now: UInt64) {
        guard var image = images[id], image.copies != nil else {
            preconditionFailure("a reconciliation of \(id) ends that has not started")
        }
        var outcome = outcome
        // The source's schedule cannot be read while its site is unreachable, so keep the last known interval.
        if outcome.interval == 0, outcome.isPeerUnreachable { outcome.interval = image.outcome.interval }
        // Keep the previous error until a run that copies data has succeeded.
        if image.copies == false, outcome.isBehind, outcome.report?.problem.isEmpty == true {
            outcome.report?.problem = image.outcome.report?.problem ?? ""
        }
        let hasFailed = outcome.report?.problem.isEmpty == false
        image.failingSince = hasFailed ? image.failingSince ?? now : nil
        // Only a recent failure is retried at the short interval.
        let isNew = hasFailed && now < (image.failingSince ?? 0) + 4 * MirrorLimits.reconcileSeconds
        image.conflictSince = outcome.hasConflict ? image.conflictSince ?? now : nil
        let isWaiting = outcome.hasConflict && !hasFailed
        let pause =
            isWaiting
            ? MirrorLimits.conflictRetrySeconds : isNew ? MirrorLimits.retrySeconds : MirrorLimits.reconcileSeconds
        image.next = min(outcome.due ?? .max, now + pause)
        (image.copies, image.outcome, image.lastRun) = (nil, outcome, now)
        images[id] = image
        receivedBytes += outcome.bytes
    }

    func problem(of id: UniqueID) -> String? { images[id]?.outcome.report?.problem }

    /// The last outcome of each image, and for how long it has had a problem.
    func outcomes(now: UInt64) -> [(outcome: ImageReconciler.Outcome, failingSeconds: UInt64)] {
        images.values.map { ($0.outcome, now - min(now, $0.failingSince ?? now)) }
    }
}
