import ClusterMap
import Protocol
import Wire

/// One run of an OSD's daemon.
package struct OSDIncarnation: Hashable, Comparable {
    package var id: OSDID
    package var incarnation: UInt64

    /// The run of an OSD that has this incarnation.
    package init(id: OSDID, incarnation: UInt64) { (self.id, self.incarnation) = (id, incarnation) }

    package static func < (left: OSDIncarnation, right: OSDIncarnation) -> Bool {
        left.id == right.id ? left.incarnation < right.incarnation : left.id < right.id
    }
}

/// All evidence for and against the life of OSDs, and the only place that judges it. Nothing of it is stored, because
/// evidence that is still true is reported again.
package struct FailureDetector {
    /// The decision that a run must be marked down.
    package struct Verdict: Hashable {
        package var run: OSDIncarnation
        package var reason: String
        /// Whether its process has ended for certain.
        package var isProven = false
        /// Whether the run said so itself.
        package var isOwnWord = false

        /// A verdict with these values.
        package init(run: OSDIncarnation, reason: String, isProven: Bool = false, isOwnWord: Bool = false) {
            (self.run, self.reason, self.isProven, self.isOwnWord) = (run, reason, isProven, isOwnWord)
        }
    }

    /// What is known of one run.
    private struct File {
        /// When the monitor last heard from it, or when it came up.
        var heard: UInt64
        /// Since when it has no session with the monitor; nil while it has one.
        var aloneSince: UInt64?
        /// The OSDs that hear nothing from it: since when they report this, and until when their report counts.
        var accusers: [OSDID: (since: UInt64, until: UInt64)] = [:]
        /// Proof of its end.
        var end: Verdict?
    }

    private var files: [OSDIncarnation: File] = [:]
    /// The failure domains of the current map, computed at the first accusation.
    private var domains: FailureDomains?
    private let times: FailureTimeouts

    /// When a monitor starts, every OSD that is up counts as just heard.
    package init(_ map: OSDMap, now: UInt64, times: FailureTimeouts) {
        self.times = times
        for (id, record) in map.osds where record.isUp {
            files[OSDIncarnation(id: id, incarnation: record.incarnation)] = File(heard: now)
        }
    }

    // MARK: Evidence

    /// A run has reported, so it has not ended, whatever others have seen. While the `nodown` flag is set, their
    /// evidence would otherwise count against it permanently.
    package mutating func heard(_ run: OSDIncarnation, now: UInt64) {
        files[run]?.heard = now
        if files[run]?.end?.isOwnWord == false { files[run]?.end = nil }
        hasSession(run)
    }

    /// A run has a session with the monitor, or has one again.
    package mutating func hasSession(_ run: OSDIncarnation) { files[run]?.aloneSince = nil }

    /// The session of a run broke. The run may not be up yet, if the epoch that marks it up is not stored yet.
    package mutating func lostSession(_ run: OSDIncarnation, now: UInt64) {
        var file = files[run] ?? File(heard: now)
        file.aloneSince = file.aloneSince ?? now
        files[run] = file
    }

    /// A run that is up says that it is stopping, or its port refused a connection.
    package mutating func ended(_ run: OSDIncarnation, _ reason: String, isOwnWord: Bool = false, now: UInt64) {
        let end = Verdict(run: run, reason: reason, isProven: true, isOwnWord: isOwnWord)
        files[run, default: File(heard: now)].end = end
    }

    /// An OSD hears nothing from a run. For runs that are not up, this is not news.
    package mutating func accuse(_ run: OSDIncarnation, by accuser: OSDID, now: UInt64) {
        let before = files[run]?.accusers[accuser].flatMap { $0.until > now ? $0.since : nil }
        files[run]?.accusers[accuser] = (since: before ?? now, until: now + times.accusation)
    }

    /// The OSD hears the run again.
    package mutating func withdraw(_ run: OSDIncarnation, by accuser: OSDID) { files[run]?.accusers[accuser] = nil }

    /// The monitor itself was delayed. What it has not heard until now proves nothing, so every run gets the full time
    /// again. Otherwise, OSDs that accuse hanging ones would be marked down before them.
    package mutating func beginAnew(now: UInt64) {
        for (run, file) in files {
            files[run] = File(heard: now, aloneSince: file.aloneSince.map { _ in now }, end: file.end)
        }
    }

    /// Forgets runs that are not up any more, and what they reported about others. The time of runs that came up starts now.
    package mutating func follow(_ changed: [OSDID], from before: OSDMap, to after: OSDMap, now: UInt64) {
        domains = nil
        var gone: Set<OSDID> = []
        for id in changed {
            let (old, new) = (before.run(of: id), after.run(of: id))
            guard old != new else { continue }
            if let old {
                files[old] = nil
                gone.insert(id)
            }
            // Its session may have broken before the epoch was stored.
            if let new { files[new] = File(heard: now, aloneSince: files[new]?.aloneSince) }
        }
        guard !gone.isEmpty else { return }
        for (run, file) in files where !file.accusers.isEmpty {
            files[run]?.accusers = file.accusers.filter { !gone.contains($0.key) }
        }
    }

    // MARK: Judgement

    /// True for a run that has been silent or without a session for too long, even if something prevents it from being marked down.
    package func isSilent(_ run: OSDIncarnation, now: UInt64) -> Bool {
        guard let file = files[run] else { return true }
        return now >= file.heard + times.grace || file.aloneSince.map { now >= $0 + times.reconnect } ?? false
    }

    /// The verdict on a run; nil while it counts as alive. Its own silence counts only in `verdicts`, which is called
    /// by ticks: a monitor that was delayed learns only then that the silence proves nothing.
    package mutating func verdict(on run: OSDIncarnation, _ map: OSDMap, now: UInt64) -> Verdict? {
        verdict(on: run, map, now: now, countsSilence: false)
    }

    private mutating func verdict(on run: OSDIncarnation, _ map: OSDMap, now: UInt64, countsSilence: Bool) -> Verdict? {
        guard let verdict = judge(run, map, now: now, countsSilence: countsSilence) else { return nil }
        // A run that is not up is judged only once. The epoch that marks it up may not be stored yet, and the verdict waits for that.
        if map.run(of: run.id) != run { files[run] = nil }
        return verdict
    }

    private mutating func judge(_ run: OSDIncarnation, _ map: OSDMap, now: UInt64, countsSilence: Bool) -> Verdict? {
        guard let file = files[run] else { return nil }
        if let end = file.end { return end }
        if countsSilence, let since = file.aloneSince, now >= since + times.reconnect {
            return Verdict(run: run, reason: "its session with the monitor broke")
        }
        if countsSilence, now >= file.heard + times.grace {
            return Verdict(run: run, reason: "it said nothing for \(times.grace) ms")
        }
        let accusers = file.accusers.filter { $0.value.until > now }.keys.sorted()
        guard !accusers.isEmpty else { return nil }
        let domains = domains ?? FailureDomains(map)
        self.domains = domains
        guard Set(accusers.map { domains[$0] }).count >= domains.needed(against: run.id) else { return nil }
        let names = accusers.map(\.description).joined(separator: ", ")
        return Verdict(run: run, reason: "\(names) hear nothing from it")
    }

    /// The verdicts on all runs.
    package mutating func verdicts(_ map: OSDMap, now: UInt64) -> [Verdict] {
        var found: [Verdict] = []
        for run in Array(files.keys) {
            if let verdict = verdict(on: run, map, now: now, countsSilence: true) { found.append(verdict) }
        }
        if let run = estranged(now: now).flatMap(map.run) {
            let reason = "it and others hear nothing of each other for \(times.estrangement) ms"
            found.append(Verdict(run: run, reason: reason))
        }
        return found.sorted { $0.run < $1.run }
    }

    /// An OSD that must go down because it and others have accused each other for too long, with too few witnesses:
    /// groups that have both would wait forever. This is the OSD that has lost touch with most others, so that they do
    /// not all go down because of one that hears nobody. Among equals, it is the one with the highest number.
    private func estranged(now: UInt64) -> OSDID? {
        var lost: [OSDID: Set<OSDID>] = [:]
        for (run, file) in files {
            for (accuser, said) in file.accusers where said.until > now && now - said.since >= times.estrangement {
                lost[run.id, default: []].insert(accuser)
                lost[accuser, default: []].insert(run.id)
            }
        }
        return lost.max { ($0.value.count, $0.key) < ($1.value.count, $1.key) }?.key
    }
}

extension OSDMap {
    /// The run of an OSD that is up; nil when none is.
    package func run(of osd: OSDID) -> OSDIncarnation? {
        guard let record = osds[osd], record.isUp else { return nil }
        return OSDIncarnation(id: osd, incarnation: record.incarnation)
    }
}
