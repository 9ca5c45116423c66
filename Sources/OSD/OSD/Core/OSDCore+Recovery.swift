import PlacementGroup
import Protocol
import Wire

/// The OSD's limits on how much its PGs recover at a time, so that clients keep their share.
struct RecoveryReservations {
    private struct ReservationQueue {
        var waiting: [PGSlot] = []
        var granted: Set<PGSlot> = []
    }

    /// Indexed by reservation kind.
    private var sides = [ReservationQueue](repeating: ReservationQueue(), count: ReservationKind.allCases.count)
    /// True when no PG holds or wants a reservation.
    private(set) var isIdle = true
    private var inProgress = 0
    private var starved: [(slot: PGSlot, job: BackgroundJob)] = []
    /// The limits on concurrent work.
    var settings = OSDSettings()
    /// See `ClientLoad.isBusy`.
    var isBusy = false
    /// See `ClientLoad.share`.
    var load = 0.0

    private subscript(kind: ReservationKind) -> ReservationQueue {
        get { sides[Int(kind.rawValue)] }
        set { sides[Int(kind.rawValue)] = newValue }
    }

    /// A PG that already holds its reservation is granted it again.
    mutating func request(_ kind: ReservationKind, _ slot: PGSlot) {
        isIdle = false
        self[kind].granted.remove(slot)
        if !self[kind].waiting.contains(slot) { self[kind].waiting.append(slot) }
    }

    mutating func release(_ kind: ReservationKind, _ slot: PGSlot) {
        guard !isIdle else { return }
        self[kind].granted.remove(slot)
        self[kind].waiting.removeAll { $0 == slot }
        isIdle = sides.allSatisfy { $0.granted.isEmpty && $0.waiting.isEmpty }
    }

    /// Grants reservations to waiting PGs, up to the limit. Returns those PGs.
    mutating func grantWaiting(_ kind: ReservationKind) -> [PGSlot] {
        var result: [PGSlot] = []
        let limit =
            switch kind {
            case .backfilling, .beingBackfilled: settings.maxBackfills
            case .scrubbing, .beingScrubbed: settings.maxScrubs
            case .removing: OSDLimits.maxConcurrentPGRemovals
            }
        while self[kind].granted.count < limit, let slot = self[kind].waiting.first {
            self[kind].waiting.removeFirst()
            self[kind].granted.insert(slot)
            result.append(slot)
        }
        return result
    }

    /// A trim is small, so only many at a time use the time that clients leave. A setting for busy clients still holds.
    private func limit(of job: BackgroundJob) -> Int {
        let (idle, busy) = settings.recoveries
        guard isBusy else { return idle }
        guard job == .trimming, !settings.limitsBusyRecoveries else { return busy }
        return max(min(idle, busy), Int(Double(idle) * (1 - load)))
    }

    mutating func tryBeginRecovery(_ slot: PGSlot, as job: BackgroundJob) -> Bool {
        guard inProgress < limit(of: job) else {
            if !starved.contains(where: { $0 == (slot, job) }) { starved.append((slot, job)) }
            return false
        }
        inProgress += 1
        return true
    }

    mutating func end() {
        inProgress -= 1
        precondition(inProgress >= 0, "more recoveries ended than begun")
    }

    /// PGs that were refused because of the limit, and may try again.
    mutating func takePGsToRetry() -> [PGSlot] {
        guard !starved.isEmpty else { return [] }
        let (recovery, trimming) = (inProgress < limit(of: .recovery), inProgress < limit(of: .trimming))
        guard recovery || trimming else { return [] }
        let result = starved.filter { $0.job == .trimming ? trimming : recovery }
        starved.removeAll { $0.job == .trimming ? trimming : recovery }
        return result.map(\.slot)
    }
}

/// The acting sets (`pg_temp`) that this OSD's PGs have requested. A request is kept until an interval with that set
/// begins.
struct ActingRequests {
    var wanted: [PGID: [OSDID]] = [:]
    /// False while a change has not been sent to the monitor.
    var isReported = true
}

extension OSDCore {
    public func requestActing(_ osds: [OSDID]?, for pg: PGID) {
        if let osds {
            guard acting.wanted[pg] != osds else { return }
            acting.wanted[pg] = osds
            acting.isReported = false
        } else if !acting.wanted.isEmpty {
            acting.wanted[pg] = nil
        }
    }

    /// Sends all wanted acting sets to the monitor in one message.
    func sendActingRequests() {
        guard !acting.isReported, !acting.wanted.isEmpty, isUpInMap else { return }
        acting.isReported = true
        let requests = acting.wanted.sorted { $0.key < $1.key }.map { ActingRequest(group: $0.key, osds: $0.value) }
        sendToMonitor(.acting(id, incarnation: incarnation, requests))
    }

    public func requestReservation(_ kind: ReservationKind, for pg: PGSlot) { reservations.request(kind, pg) }
    public func releaseReservation(_ kind: ReservationKind, for pg: PGSlot) { reservations.release(kind, pg) }
    public func beginRecovery(for pg: PGSlot, as job: BackgroundJob) -> Bool {
        reservations.tryBeginRecovery(pg, as: job)
    }
    public func endRecovery() { reservations.end() }

    public var areClientsIdle: Bool { !reservations.isBusy }

    public func pause(_ number: UInt32, after job: BackgroundJob, for pg: PGSlot, took: UInt64) -> Bool {
        let pause = background.pause(after: job, milliseconds: took, reservations.settings)
        if pause > 0 { environment.endPause(number, for: pg, afterMilliseconds: pause) }
        return pause > 0
    }

    /// Resumes the work whose pause has ended.
    public func pauseEnded(_ number: UInt32, for pg: PGSlot) { if pg != .scheduler { hosted[pg]?.pauseEnded(number) } }

    public func occurred(_ branch: RareBranch) { environment.occurred(branch) }

    /// At the end of a turn of the event loop, resumes the PGs that get a reservation.
    func grantReservations() {
        guard isServing else { return }
        for kind in ReservationKind.allCases where !reservations.isIdle {
            for slot in reservations.grantWaiting(kind) { hosted[slot]?.reservationGranted(kind) }
        }
        for slot in reservations.takePGsToRetry() { hosted[slot]?.recoveryMayResume() }
        if !scrubSteps.isEmpty { runScrubSteps(all: !reservations.isBusy) }
        if let pause = background.paceRewriter(of: environment.store, now: environment.nowMicroseconds) {
            environment.endPause(0, for: .scheduler, afterMilliseconds: pause)
        }
    }
}
