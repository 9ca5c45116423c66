import RBD
import Reports

/// What one service knows, and when it starts a round or a survey. Times are seconds since 1970.
struct BackupServiceState {
    private struct Target {
        /// The schedules and the start of the last round; nil if the next round is due at once.
        var lastRound: (records: [BackupScheduleRecord], start: UInt64)?
        var round: Task<Void, Never>?
        /// The id of the schedule whose job is running.
        var schedule: String?
        /// Why the target could not be reached.
        var problem: String?
        var (sent, failures) = (0 as UInt64, 0 as UInt64)
    }

    private var targets: [String: Target] = [:]
    private var records: [BackupScheduleRecord] = []
    private var survey = BackupSurvey()
    /// The start of the last survey; nil if the next is due at once.
    private var lastSurvey: UInt64?
    private var surveying: Task<Void, Never>?

    /// The time between rounds while nothing new is due. They retry failed jobs, and take over from dead services.
    private static let period: UInt64 = 30

    /// Takes the monitors' schedules. Returns the rounds to cancel, because their schedule was removed.
    mutating func follow(_ current: [BackupScheduleRecord]) -> [Task<Void, Never>] {
        if current != records { (records, lastSurvey) = (current, nil) }
        let (names, ids) = (Set(records.map(\.target)), Set(records.map(\.id)))
        for name in names where targets[name] == nil { targets[name] = Target() }
        targets = targets.filter { names.contains($0.key) || $0.value.round != nil }
        return targets.filter { !names.contains($0.key) || !($0.value.schedule.map(ids.contains) ?? true) }
            .compactMap(\.value.round)
    }

    /// Starts a round for each target that needs one and has none.
    mutating func startRounds(at now: UInt64, _ start: (String, [BackupScheduleRecord]) -> Task<Void, Never>) {
        for (name, own) in Dictionary(grouping: records, by: \.target) where targets[name]?.round == nil {
            if let last = targets[name]?.lastRound, last.records == own, Self.isRecent(last.start, now),
                !own.contains(where: { Self.lastTime(of: $0, until: now) > last.start })
            {
                continue
            }
            targets[name]?.lastRound = (own, now)
            targets[name]?.round = start(name, own)
        }
    }

    private static func lastTime(of record: BackupScheduleRecord, until now: UInt64) -> UInt64 {
        (try? Schedule(interval: record.interval, start: record.startTime))?.last(until: now) ?? 0
    }

    /// False after the period, and after the clock was set back.
    private static func isRecent(_ time: UInt64, _ now: UInt64) -> Bool { (time..<time + period).contains(now) }

    mutating func note(_ event: BackupRound.Event, of name: String) {
        precondition(targets[name]?.round != nil, "event \(event), but no pass runs for \(name)")
        switch event {
        case .reached(let problem): targets[name]?.problem = problem
        case .began(let schedule): targets[name]?.schedule = schedule
        case .sent(let bytes): targets[name]?.sent += bytes
        case .ended(let isFailure):
            targets[name]?.schedule = nil
            if isFailure { targets[name]?.failures += 1 }
        }
    }

    mutating func endRound(of name: String, hasMore: Bool) {
        precondition(targets[name]?.round != nil, "a pass ends, but none runs for \(name)")
        precondition(targets[name]?.schedule == nil, "the pass for \(name) ends during a job")
        targets[name]?.round = nil
        if hasMore { targets[name]?.lastRound = nil }
        lastSurvey = nil
    }

    mutating func startSurvey(at now: UInt64, _ start: ([BackupScheduleRecord]) -> Task<Void, Never>) {
        guard surveying == nil, !(lastSurvey.map { Self.isRecent($0, now) } ?? false) else { return }
        (lastSurvey, surveying) = (now, start(records))
    }

    mutating func endSurvey(with result: BackupSurvey) {
        precondition(surveying != nil, "a scan ends, but none is running")
        (survey, surveying) = (result, nil)
    }

    /// The tasks that are running.
    var tasks: [Task<Void, Never>] { targets.values.compactMap(\.round) + [surveying].compactMap(\.self) }

    func report(as instance: String, at now: UInt64) -> ServiceReport {
        var report = ServiceReport(.backup, name: instance)
        for (name, target) in targets.sorted(by: { $0.key < $1.key }) {
            if let problem = target.problem {
                report.problems.append(.init(.backupTargetAway, "\(name) from \(instance): \(problem)"))
            }
            report.samples += [
                .init(.backupSent, target: name, target.sent), .init(.backupFailures, target: name, target.failures),
            ]
        }
        report.problems += survey.problems
        report.samples += survey.ages(at: now)
        return report
    }
}
