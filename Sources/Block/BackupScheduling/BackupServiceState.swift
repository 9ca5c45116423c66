import RBD
import Reports

/// The state of one backup service. It decides when to start a pass or a status scan. Times are seconds since 1970.
struct BackupServiceState {
    private struct Target {
        /// The schedules and the start of the last pass; nil if the next pass is due at once.
        var lastPass: (records: [BackupScheduleRecord], start: UInt64)?
        var pass: Task<Void, Never>?
        /// The id of the schedule whose job is running.
        var schedule: String?
        /// Why the target could not be reached.
        var problem: String?
        var (sent, failures) = (0 as UInt64, 0 as UInt64)
    }

    private var targets: [String: Target] = [:]
    private var records: [BackupScheduleRecord] = []
    private var scan = BackupStatusScan()
    /// The start of the last status scan; nil if the next is due at once.
    private var lastScan: UInt64?
    private var scanTask: Task<Void, Never>?

    /// The time between passes while nothing new is due. These passes retry failed jobs, and take over from dead
    /// services.
    private static let period: UInt64 = 30

    /// Applies the monitors' current schedules. Returns the passes to cancel, because their schedule was removed.
    mutating func update(_ current: [BackupScheduleRecord]) -> [Task<Void, Never>] {
        if current != records { (records, lastScan) = (current, nil) }
        let (names, ids) = (Set(records.map(\.target)), Set(records.map(\.id)))
        for name in names where targets[name] == nil { targets[name] = Target() }
        targets = targets.filter { names.contains($0.key) || $0.value.pass != nil }
        return targets.filter { !names.contains($0.key) || !($0.value.schedule.map(ids.contains) ?? true) }
            .compactMap(\.value.pass)
    }

    /// Starts a pass for each target that is due, unless a pass is already running for that target.
    mutating func startPasses(at now: UInt64, _ start: (String, [BackupScheduleRecord]) -> Task<Void, Never>) {
        for (name, own) in Dictionary(grouping: records, by: \.target) where targets[name]?.pass == nil {
            if let last = targets[name]?.lastPass, last.records == own, Self.isRecent(last.start, now),
                !own.contains(where: { Self.lastTime(of: $0, until: now) > last.start })
            {
                continue
            }
            targets[name]?.lastPass = (own, now)
            targets[name]?.pass = start(name, own)
        }
    }

    private static func lastTime(of record: BackupScheduleRecord, until now: UInt64) -> UInt64 {
        (try? Schedule(interval: record.interval, start: record.startTime))?.last(until: now) ?? 0
    }

    /// Whether `time` is within the last period. False if the clock was set back before it.
    private static func isRecent(_ time: UInt64, _ now: UInt64) -> Bool { (time..<time + period).contains(now) }

    mutating func record(_ event: BackupPass.Event, of name: String) {
        precondition(targets[name]?.pass != nil, "event \(event), but no pass runs for \(name)")
        switch event {
        case .targetOpened(let problem): targets[name]?.problem = problem
        case .began(let schedule): targets[name]?.schedule = schedule
        case .sent(let bytes): targets[name]?.sent += bytes
        case .ended(let isFailure):
            targets[name]?.schedule = nil
            if isFailure { targets[name]?.failures += 1 }
        }
    }

    mutating func endPass(of name: String, hasMore: Bool) {
        precondition(targets[name]?.pass != nil, "a pass ends, but none runs for \(name)")
        precondition(targets[name]?.schedule == nil, "the pass for \(name) ends during a job")
        targets[name]?.pass = nil
        if hasMore { targets[name]?.lastPass = nil }
        lastScan = nil
    }

    mutating func startScan(at now: UInt64, _ start: ([BackupScheduleRecord]) -> Task<Void, Never>) {
        guard scanTask == nil, !(lastScan.map { Self.isRecent($0, now) } ?? false) else { return }
        (lastScan, scanTask) = (now, start(records))
    }

    mutating func endScan(with result: BackupStatusScan) {
        precondition(scanTask != nil, "a scan ends, but none is running")
        (scan, scanTask) = (result, nil)
    }

    /// The tasks that are running.
    var tasks: [Task<Void, Never>] { targets.values.compactMap(\.pass) + [scanTask].compactMap(\.self) }

    func report(as instance: String, at now: UInt64) -> ServiceReport {
        var report = ServiceReport(.backup, name: instance)
        for (name, target) in targets.sorted(by: { $0.key < $1.key }) {
            if let problem = target.problem {
                report.problems.append(
                    .init(.backupTargetAway, "\(name) from \(instance): \(problem)").about("\(name)"))
            }
            report.samples += [
                .init(.backupSent, target: name, target.sent), .init(.backupFailures, target: name, target.failures),
            ]
        }
        report.problems += scan.problems
        report.samples += scan.backupAgeSamples(at: now)
        return report
    }
}
