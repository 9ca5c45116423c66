import ClusterMap
import Protocol
import Wire

/// Detects health changes since the last check, and queues log lines for the next epoch.
struct HealthTracker {
    /// Lines that wait for the next epoch. After a while, they get an epoch of their own.
    private(set) var lines: [LogLine] = []
    /// The result of the last check.
    private(set) var latest: HealthReport?
    private var lastCheck: UInt64?
    private var isRunning = false
    private var oldestLineTime: UInt64?
    /// The muted health checks that passed in the last run.
    private var passingMutes: Set<String> = []

    /// The maximum time that a line waits for an epoch, in milliseconds.
    private static let longestWait: UInt64 = 60_000

    /// Marks the tracker as started. Returns true only for the first call.
    mutating func markStarted() -> Bool {
        defer { isRunning = true }
        return !isRunning
    }

    /// Whether the next health check is due. Its cost grows with the number of PGs, so it runs less often in large
    /// clusters.
    mutating func isDue(now: UInt64, pgs: Int) -> Bool {
        guard let last = lastCheck else {
            // OSDs need time to report first.
            lastCheck = now
            return false
        }
        guard now - last >= 5000 + UInt64(pgs) / 4 else { return false }
        lastCheck = now
        return true
    }

    /// Remembers the current health, and returns the changes. The first check after startup reports none, because its
    /// findings are not new.
    mutating func update(to health: HealthReport) -> [(level: LogLine.Level, text: String)] {
        let now = health.checks.filter { $0.value.severity > .ok }
        defer { latest = health }
        guard let previousChecks = latest?.checks.filter({ $0.value.severity > .ok }) else { return [] }
        var output: [(LogLine.Level, String)] = []
        for (code, check) in now.sorted(by: { $0.key < $1.key }) {
            let level: LogLine.Level = check.severity == .error ? .error : .warning
            if previousChecks[code] == nil {
                output.append((level, "Health check failed: \(check.summary.message) (\(code))"))
            } else if previousChecks[code]?.severity != check.severity {
                output.append((level, "Health check update: \(check.summary.message) (\(code))"))
            }
        }
        for (code, check) in previousChecks.sorted(by: { $0.key < $1.key }) where now[code] == nil {
            output.append((.info, "Health check cleared: \(code) (was: \(check.summary.message))"))
        }
        if now.isEmpty, !previousChecks.isEmpty { output.append((.info, "Cluster is now healthy")) }
        return output
    }

    /// The mutes to remove: those that have expired, whose check has passed twice in a row, or whose check has got
    /// worse.
    mutating func expiredMutes(_ mutes: [HealthMute], _ health: HealthReport, now: UInt64) -> [String] {
        var over: [String] = []
        var isQuiet: Set<String> = []
        for mute in mutes {
            if let check = health.checks[mute.code] {
                if !mute.covers(count: check.summary.count, now: now) { over.append(mute.code) }
            } else if mute.end != 0, now >= mute.end {
                over.append(mute.code)
            } else if !mute.isSticky {
                isQuiet.insert(mute.code)
                if passingMutes.contains(mute.code) { over.append(mute.code) }
            }
        }
        passingMutes = isQuiet
        return over
    }

    /// Queues a line for the next epoch.
    mutating func enqueue(_ line: LogLine, now: UInt64) {
        if lines.count == MonitorBounds.waitingLines { lines.removeFirst() }
        lines.append(line)
        if oldestLineTime == nil { oldestLineTime = now }
    }

    /// True when lines have waited too long.
    func hasOverdueLines(now: UInt64) -> Bool { oldestLineTime.map { now - $0 >= Self.longestWait } ?? false }

    /// Clears the queue once the lines are in an epoch.
    mutating func clearQueuedLines() {
        lines = []
        oldestLineTime = nil
    }
}

extension MonitorCore {
    /// Writes a line to this monitor's own log, and with the epoch to the cluster log.
    func logEvent(_ text: String, _ level: LogLine.Level, _ draft: inout MapDraft) {
        process.logNotice(text)
        draft.log(makeLogLine(text, level), in: .cluster)
    }

    func logEvent(_ text: String, _ draft: inout MapDraft) { logEvent(text, .info, &draft) }

    func makeLogLine(_ text: String, _ level: LogLine.Level) -> LogLine {
        LogLine(
            seconds: process.wallSeconds, monitor: identity.name, level: level,
            text: String(text.prefix(MonitorBounds.line / 4)))
    }

    /// Logs health changes, and removes mutes that no longer apply.
    func checkHealthChanges() {
        let now = process.nowMilliseconds
        if health.markStarted(), !map.monitors.isEmpty {
            health.enqueue(
                makeLogLine("mon.\(identity.name) leads the monitors from epoch \(map.epoch) on", .info), now: now)
        }
        guard health.isDue(now: now, pgs: map.pools.values.reduce(0) { $0 + Int($1.groupCount) }) else { return }
        let report = view.health
        for (level, text) in health.update(to: report) { health.enqueue(makeLogLine(text, level), now: now) }
        for code in health.expiredMutes(records.mutes, report, now: view.clocks.lowerBound) {
            submitChange(.unmute(code))
        }
        if health.hasOverdueLines(now: now) { submitChange(.lines) }
        if usage.recordSample(view), map.supports(.usageHistory) { submitChange(.usage) }
    }
}
