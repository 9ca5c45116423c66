/// News about one problem.
package struct Alert {
    package enum Kind {
        case began, worsened, returned, reminder
        /// An outage that has come and gone now stays.
        case lasts
        /// An outage is over, but its problem is not.
        case improved
        case ended
    }

    package let kind: Kind
    /// Nil when it has ended.
    let problem: HealthProblem?
    /// What the receiver knows once it has this alert.
    let state: AlertState
}

/// Decides when people are told about a problem: when it begins, gets worse and ends, and once a day in between.
///
/// A problem that returns within a day is damped: it has ended only after a long absence. So it causes at most five
/// messages a day. A worse effect and a new faulty part are always told.
package struct AlertTracker {
    /// The presence of one problem. Times are seconds of a monotonic clock.
    private struct Timeline {
        var isPresent: Bool
        var since: UInt64
        var longestGap: UInt64 = 0
        /// Since when it is an outage, or is none.
        var isOutage: Bool
        var effectSince: UInt64
        var longestOutage: UInt64 = 0
        /// Since when it is worse than the receiver believes.
        var worseSince: UInt64?

        mutating func observe(isPresent: Bool, isOutage: Bool, isWorse: Bool, now: UInt64) {
            if isPresent, !self.isPresent { longestGap = max(longestGap, now - since) }
            if self.isOutage, !isOutage { longestOutage = max(longestOutage, now - effectSince) }
            if isPresent != self.isPresent { (self.isPresent, since) = (isPresent, now) }
            if isOutage != self.isOutage { (self.isOutage, effectSince) = (isOutage, now) }
            worseSince = isWorse ? worseSince ?? now : nil
        }
    }

    static let day: UInt64 = 86400
    /// A daemon that only restarts sends no message, and the checks of one fault arrive together.
    private static let beginSeconds: UInt64 = 10
    /// The delay of news that is not urgent. A problem that returns gets time to show its whole effect.
    private static let laterSeconds: UInt64 = 60
    private static let shortestDamping: UInt64 = 900
    /// A damped outage is told again when it lasts so long, and much longer than before.
    private static let lastingSeconds: UInt64 = 300
    private static let dailyMessages = 5
    private static let subjectLimit = 1024

    private let endSeconds: UInt64

    private var timelines: [String: Timeline] = [:]

    /// A new leader needs a minute to hear all daemons, so a problem ends no sooner.
    package init(endSeconds: UInt64 = 60) { self.endSeconds = endSeconds }

    /// Call this every second. The alerts stay due until their states are among those that were `told`.
    package mutating func alerts(for problems: [HealthProblem], after told: [AlertState], now: UInt64, wall: UInt64)
        -> [Alert]
    {
        let told = told.remembered(at: wall)
        let ids = problems.map(\.id) + told.map(\.id).filter { id in !problems.contains { $0.id == id } }
        timelines = timelines.filter { ids.contains($0.key) }
        return ids.compactMap { id in
            let (problem, state) = (problems.first { $0.id == id }, told.first { $0.id == id })
            let isPresent = problem != nil || state?.isPart(of: problems) == true
            let isOutage = problem?.effect.isOutage ?? false
            var timeline =
                timelines[id] ?? Timeline(isPresent: isPresent, since: now, isOutage: isOutage, effectSince: now)
            timeline.observe(
                isPresent: isPresent, isOutage: isOutage, isWorse: problem?.isWorse(than: state) ?? false, now: now)
            timelines[id] = timeline
            let hasOthers = told.contains { $0.id != id && $0.effect ?? .advice > .advice }
            return kind(of: problem, state, timeline, besideOthers: hasOthers, now: now, wall: wall).flatMap {
                alert($0, problem, state, timeline, wall: wall)
            }
        }
    }

    /// The alerts for a receiver that has been told nothing.
    func firstAlerts(for problems: [HealthProblem], wall: UInt64) -> [Alert] {
        problems.compactMap { alert(.began, $0, nil, nil, wall: wall) }
    }

    private func kind(
        of problem: HealthProblem?, _ state: AlertState?, _ timeline: Timeline, besideOthers: Bool, now: UInt64,
        wall: UInt64
    )
        -> Alert.Kind?
    {
        let quiet = state.map { $0.quietSeconds == 0 ? endSeconds : damping($0, timeline) } ?? 0
        guard let problem else {
            return state?.effect != nil && !timeline.isPresent && now - timeline.since >= quiet ? .ended : nil
        }
        if let since = timeline.worseSince {
            let isKnown = state.map { problem.effect <= $0.worstEffect && problem.hasOnlySubjects(of: $0) } ?? false
            // The symptoms of a fault outlast it, and its repair makes other parts look faulty for a moment.
            let mayBeEcho =
                besideOthers && problem.subjects.isEmpty
                || problem.effect <= state?.effect ?? .advice && state?.effect != nil
            let canWait = mayBeEcho || isKnown && !problem.effect.isOutage
            guard now - since >= (canWait ? Self.laterSeconds : Self.beginSeconds) else { return nil }
            return isKnown ? .returned : state?.effect == nil ? .began : .worsened
        }
        guard let state else { return nil }
        let (silence, lasted) = (wall - min(wall, state.time), now - timeline.effectSince)
        if state.effect?.isOutage == true, !timeline.isOutage, lasted >= quiet { return .improved }
        if state.quietSeconds > 0, timeline.isOutage, silence > lasted,
            lasted >= max(Self.lastingSeconds, 3 * timeline.longestOutage)
        {
            return .lasts
        }
        return silence >= Self.day ? .reminder : nil
    }

    private func damping(_ state: AlertState, _ timeline: Timeline?) -> UInt64 {
        min(max(state.quietSeconds, Self.shortestDamping, 4 * (timeline?.longestGap ?? 0)), Self.day)
    }

    private func alert(
        _ kind: Alert.Kind, _ problem: HealthProblem?, _ former: AlertState?, _ timeline: Timeline?, wall: UInt64
    ) -> Alert? {
        guard var state = former ?? problem.map({ AlertState($0, at: wall) }) else { return nil }
        // A new faulty part makes it another fault. So does a day in which it has not come and gone.
        if former == nil || problem?.hasOnlySubjects(of: state) == false || kind == .reminder && state.quietSeconds == 0
        {
            (state.messages, state.quietSeconds) = (0, 0)
        }
        state.messages += 1
        if kind == .returned || kind == .began && state.messages > 1 {
            // Each end that is told allows another return.
            state.quietSeconds = state.messages + 2 > Self.dailyMessages ? Self.day : damping(state, timeline)
        }
        (state.effect, state.time) = (problem?.effect, wall)
        if let problem {
            (state.checks, state.worstEffect) = (problem.checks, max(state.worstEffect, problem.effect))
            state.subjects = Array(
                (state.subjects.filter { !problem.subjects.contains($0) } + problem.subjects).suffix(
                    max(Self.subjectLimit, problem.subjects.count)))
            if kind != .improved { state.text = String("\(problem.summary) \(problem.cause)".prefix(400)) }
        }
        return Alert(kind: kind, problem: problem, state: state)
    }
}

extension HealthProblem {
    fileprivate func hasOnlySubjects(of state: AlertState) -> Bool { Set(subjects).isSubset(of: state.subjects) }

    fileprivate func isWorse(than state: AlertState?) -> Bool {
        guard let state, let believed = state.effect else { return true }
        return effect > believed || !hasOnlySubjects(of: state)
    }
}

extension AlertState {
    /// Checks that clear when their cause gets worse.
    private static let successors = ["OSD_NEARFULL": "OSD_FULL", "POOL_NEAR_FULL": "POOL_FULL"]

    /// A problem has not ended if others now have its checks and its subjects.
    fileprivate func isPart(of problems: [HealthProblem]) -> Bool {
        let found = Set(problems.flatMap(\.checks))
        return (Self.successors[id].map(found.contains) == true || checks.allSatisfy(found.contains))
            && Set(subjects).isSubset(of: problems.flatMap(\.subjects))
    }
}

extension [AlertState] {
    fileprivate func remembered(at wall: UInt64) -> Self {
        filter { $0.effect != nil || wall - Swift.min(wall, $0.time) < AlertTracker.day }
    }

    /// What the receiver knows after these alerts.
    package func updated(by alerts: [Alert], at wall: UInt64) -> Self {
        remembered(at: wall).filter { state in !alerts.contains { $0.state.id == state.id } } + alerts.map(\.state)
    }
}
