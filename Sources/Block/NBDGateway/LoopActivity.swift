import CSupport
import NIOCore
import Protocol
import RBD

/// The exports of one event loop that have clients, and their load. Confined to that loop; `@unchecked Sendable` relies
/// on that.
final class LoopActivity: @unchecked Sendable {
    struct Report: Sendable {
        var exports: [GatewayReport.Export] = []
        var loads: [GatewayReport.Load] = []
        var displaced: [GatewayReport.Incident] = []
        var waiting: [GatewayReport.Incident] = []
        var closedAtRestart: [GatewayReport.Incident] = []
    }

    let number: Int
    let loop: any EventLoop
    private let use: GatewayActivity
    private var entries: [ObjectIdentifier: (order: Int, export: ImageExport)] = [:]
    private var changes = 0
    /// The counters at the last sample, and its time.
    private var lastSample: (statistics: [ObjectIdentifier: ImageStatistics], work: UInt64, time: NIODeadline)
    private var lastLoads: [GatewayReport.Load] = []
    /// The percentage of time that the loop was busy before the last sample.
    private(set) var busy = 0

    /// The minimum time between samples. More frequent calls get the previous result.
    private static let minSampleSeconds = 2.0

    init(_ number: Int, on loop: any EventLoop, for use: GatewayActivity) {
        (self.number, self.loop, self.use) = (number, loop, use)
        lastSample = ([:], 0, .now())
    }

    /// In an order that does not depend on addresses in memory.
    private var exports: [ImageExport] { entries.values.sorted { $0.order < $1.order }.map(\.export) }

    /// The clients of an export have changed.
    func clientsDidChange(_ export: ImageExport) {
        changes += 1
        entries[ObjectIdentifier(export)] = export.clients.isEmpty ? nil : (changes, export)
        use.notifyChange()
    }

    func liftRateLimits() { for export in exports { export.limits.lift() } }

    /// See `ImageExport.answer`.
    func answer(_ device: DeviceQuery, about identity: ImageIdentity) -> [String] {
        entries.values.map(\.export).filter { $0.key.identity == identity }.flatMap { $0.answer(device) }
    }

    /// The statistics of the images that are in use.
    var statistics: [(spec: ImageSpec, statistics: ImageStatistics)] {
        exports.map { ($0.spec, $0.image.statistics) }
    }

    var cutOffClients: [String] {
        incidents(\.image.lacksAccess).map {
            "\($0.text) is cut off from \($0.image), which the gateway's key no longer allows"
        }
            + incidents { $0.image.isBlocklisted && !$0.image.isDisplaced }.map {
                "\($0.text) is cut off from \($0.image), whose session was blocklisted: stop it, and restart the gateway"
            }
    }

    var competingPaths: [String] {
        incidents { $0.takeovers.isCompeting(at: .now()) }.map { "\($0.text) keeps taking \($0.image) back" }
    }

    func images(waitingFor seconds: UInt64) -> [String] {
        exports.filter { ($0.image.longestWait?.nanoseconds ?? 0) / 1_000_000_000 >= seconds }.map(\.spec.description)
    }

    /// The request that has waited longest, and what it waits for.
    var longestWait: (seconds: UInt64, reason: String)? {
        let waits = exports.compactMap { export in export.image.longestWait.map { (export.spec, $0) } }
        guard let (spec, wait) = waits.max(by: { $0.1.nanoseconds < $1.1.nanoseconds }) else { return nil }
        let reason =
            switch wait.cause {
            case .owner: "\(spec) waits until its former writer has stopped: see `nacre rbd status \(spec)`"
            case .vote:
                "\(spec) waits until the other site or the witness confirms that this site may write. If the other "
                    + "site does not write, run `nacre rbd mirror pool resume \(spec.pool) --site-is-off SITE`"
            case .other: "it is for \(spec): see `nacre slow \(spec)`"
            }
        return (wait.nanoseconds / 1_000_000_000, reason)
    }

    func sample() -> Report {
        let (now, images) = (NIODeadline.now(), Dictionary(grouping: exports, by: \.spec))
        let seconds = Double((now - lastSample.time).nanoseconds) / 1e9
        if seconds >= Self.minSampleSeconds {
            let work = nacre_busy_nanoseconds()
            lastLoads = images.map { spec, sessions in
                var recent = ImageStatistics()
                for export in sessions {
                    let before = lastSample.statistics[ObjectIdentifier(export)] ?? ImageStatistics()
                    recent.reads = recent.reads + (export.image.statistics.reads - before.reads)
                    recent.writes = recent.writes + (export.image.statistics.writes - before.writes)
                }
                return GatewayReport.Load(
                    of: spec, from: ImageStatistics(), to: recent, seconds: seconds,
                    slowest: sessions.compactMap(\.image.slowestRequest).max { $0.total < $1.total })
            }
            busy = Int(Double(work - lastSample.work) / seconds / 1e7)
            lastSample = (entries.mapValues(\.export.image.statistics), work, now)
        }
        return Report(
            exports: images.map { .init(image: $0.description, clients: $1.flatMap(\.clients).sorted()) },
            loads: lastLoads, displaced: incidents(\.isRefusingWrites), waiting: incidents(\.isWaitingForSpace),
            closedAtRestart: exports.flatMap { export in
                export.closedAtRestart.map { .init(image: export.spec.description, text: $0) }
            })
    }

    private func incidents(_ isConcerned: (ImageExport) -> Bool) -> [GatewayReport.Incident] {
        exports.filter(isConcerned).map { .init(image: $0.spec.description, text: $0.clients.first ?? "") }
    }
}
