import ClusterMap
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

/// Runs the commands of a transcript on one replicated PG. The PG begins clean on osd.0 to osd.2, with `min_size` 2.
/// osd.3 is spare. The version `3'2` is the PG's second write, made in the interval that began with epoch 3.
///
/// | command | effect |
/// |---|---|
/// | `write TEXT` | a client replaces the content of the PG's first object |
/// | `trim-log` | writes another object until the log has been trimmed |
/// | `stop OSD...`, `start OSD...` | crashes or restarts OSDs, and marks them down or up |
/// | `place OSD...` | maps the PG to these OSDs |
/// | `hold FROM TO`, `release` | delays the messages on one link; ends all such delays |
/// | `pause-monitors`, `resume-monitors` | while paused, the monitors grant no `up_thru` and no acting set |
/// | `run` | runs until nothing happens, and prints maps, messages as they are sent, and replies |
/// | `skip` | like `run`, but prints only the replies |
/// | `status` | prints the PG's state, and each OSD's phase, last update and stored object |
final class TranscriptRunner {
    private let script = Script(osds: 4)
    private var events: [String] = []
    private var areMonitorsPaused = false
    private var reportedEpochs: Int
    private var unansweredWrites: [UInt64: String] = [:]

    init() {
        script.monitorsReply = false
        reportedEpochs = script.cluster.epochs.count
        script.cluster.onSend = { [unowned self] message, from, to in
            guard message.group == script.pg, let text = Self.describe(message.body) else { return }
            recordMaps()
            events.append("\(from) -> \(to)  \(text)")
        }
    }

    /// Returns the command's output.
    func run(_ line: Substring) throws -> [String] {
        let tokens = line.split(separator: " ").map(String.init)
        func osds() throws -> [Int32] { try tokens.dropFirst().map { try #require(Int32($0)) } }
        switch tokens.first {
        case "write" where tokens.count == 2: unansweredWrites[script.write(tokens[1])] = tokens[1]
        case "trim-log": script.fillLog()
        case "stop": for osd in try osds() { script.kill(osd) }
        case "start": for osd in try osds() { script.start(osd) }
        case "place": script.place(try osds())
        case "hold" where tokens.count == 3: script.held.insert(try osds())
        case "release": script.held = []
        case "pause-monitors": areMonitorsPaused = true
        case "resume-monitors": areMonitorsPaused = false
        case "run", "skip":
            runUntilIdle()
            recordMaps()
            defer { events = [] }
            return (tokens[0] == "run" ? events : []) + takeReplies()
        case "status": return status
        default: Issue.record("unknown command '\(line)'")
        }
        return []
    }

    /// The monitors act only when the OSDs are idle. A map that arrives earlier makes the primary repeat its queries.
    private func runUntilIdle() {
        let cluster = script.cluster
        script.drain()
        while !areMonitorsPaused, !cluster.actingWanted.isEmpty || !cluster.upThruWanted.isEmpty {
            cluster.actingWanted.isEmpty ? cluster.commitUpThru() : cluster.commitActing()
            script.drain()
        }
    }

    private func takeReplies() -> [String] {
        unansweredWrites.sorted { $0.key < $1.key }.compactMap { number, text in
            guard let outcome = script.replies[number]?.outcome else { return nil }
            unansweredWrites[number] = nil
            return "client: write \(text) " + (outcome == .done(errno: 0) ? "acknowledged" : "\(outcome)")
        }
    }

    /// Records the new maps that change something for the PG.
    private func recordMaps() {
        func describe(_ epoch: Int) -> String {
            let map = script.cluster.epochs[epoch], placement = map.placement(script.pg)
            return "up \(placement.up), acting \(placement.acting), up_thru \(map.upThru(of: script.pg))"
        }
        for epoch in reportedEpochs..<script.cluster.epochs.count where describe(epoch) != describe(epoch - 1) {
            events.append("map \(Epoch(UInt32(epoch))): \(describe(epoch))")
        }
        reportedEpochs = script.cluster.epochs.count
    }

    private var status: [String] {
        let osds = script.cluster.hosts.map { host -> String in
            let pg = host.pgs[0]
            let state = host.isRunning ? "\(pg.phase), last update \(pg.info.lastUpdate)" : "down"
            return "\(host.osd): \(state), stores \(script.read(host.osd.rawValue) ?? "nothing")"
        }
        return ["pg: \(script.primary.statistics.state.text)"] + osds
    }

    /// Nil for the messages of scrubs, which do not affect peering.
    private static func describe(_ body: PGMessage.Body) -> String? {
        switch body {
        case .scrub: nil
        case .info(let info, _): "info: last update \(info.lastUpdate), last started \(info.lastEpochStarted)"
        case .queryLog(let since): "queryLog since \(since)"
        case .log(_, let entries, _): "log \(entries.map(\.version))"
        case .activate(let activation): "activate: " + describe(activation)
        case .replicate(let entry, _, _): "replicate \(entry.version)"
        case .replicated(let version, _): "replicated \(version)"
        case .pull(let object, let need, _, _): "pull \(object.name) \(need)"
        case .push(let part): "push \(part.object.name) \(part.version)"
        case .pushed(let object, let version): "pushed \(object.name) \(version)"
        default: String("\(body)".prefix { $0 != "(" })
        }
    }

    private static func describe(_ activation: Activation) -> String {
        guard activation.info.lastBackfill != .nothing else { return "replace the log, needs backfill" }
        var parts = ["keep the log up to \(activation.rewindTo)"]
        parts += activation.entries.map { "append \($0.version)" }
        parts += activation.removals.map { "remove \($0.name)" }
        parts += activation.missing.map { "missing \($0.object.name) \($0.need)" }
        return parts.joined(separator: ", ")
    }
}
