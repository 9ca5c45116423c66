import Protocol
import RADOS
import Reports
import Wire

/// What a simulated client tells the monitors when it acts as a gateway.
struct GatewayReports {
    static let periodMicroseconds = UInt64(DaemonReport.period.components.seconds) * 1_000_000

    private let name: String
    private var ages = RequestAges()
    var failures = RecentFailures()
    private var wasTroubled = false

    init(name: String) { self.name = name }

    /// The command that makes the monitors miss a silent gateway.
    var registration: (words: [String], input: Bytes) {
        (["gateway", "report"], GatewayReport(name: name, addresses: []).encoded)
    }

    /// Call this once in each period. Nil if the report would tell the monitors nothing.
    mutating func next<Environment>(_ objecter: Objecter<Environment>, now: UInt64) -> (words: [String], input: Bytes)?
    {
        var report = DaemonReport(kind: "nbd", name: name)
        report.failures = failures.texts(now: now)
        if let oldest = ages.sample(objecter, now: now), oldest.milliseconds > 0 {
            report.wait = .init(
                seconds: oldest.milliseconds / 1000, pgid: "\(oldest.group)", osd: oldest.osd?.rawValue,
                connectionError: nil)
        }
        let isTroubled = report.wait != nil || !report.failures.isEmpty
        defer { wasTroubled = isTroubled }
        return isTroubled || wasTroubled ? (DaemonReport.words, report.json()) : nil
    }
}
