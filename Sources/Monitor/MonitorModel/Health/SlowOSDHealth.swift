import ClusterMap
import ClusterState
import Protocol
import Wire

/// Reports OSDs and links that are much slower than the others, even if no request is waiting for them.
package struct SlowOSDHealth {
    private let view: ClusterView

    /// The percentage of time for which a slow OSD is stalled.
    private static let stallPercent: UInt8 = 50
    /// The commit latency of a slow OSD in milliseconds, and its ratio to that of other OSDs.
    private static let commitMilliseconds: UInt32 = 500
    private static let commitFactor: UInt64 = 10

    package init(_ view: ClusterView) { self.view = view }

    func check(_ add: AddCheck) {
        let slow = lines.sorted { $0.key < $1.key }.map(\.value)
        add("OSD_SLOW", .warning, "\(slow.count) slow osd(s)", slow.count, slow)
        let paths = view.watch.slowOSDs.links.unexplainedPaths.map {
            Text.clean("the link from \($0.path.from) to \($0.path.to) \($0.symptom.text)")
        }
        add("OSD_SLOW_LINK", .warning, "\(paths.count) slow link(s) between hosts", paths.count, paths.sorted())
    }

    /// A line for each slow OSD.
    package var lines: [OSDID: String] {
        var lines = overloadedOSDs
        for decision in SlowOSDPolicy(view).decisions {
            if let line = line(for: decision) { lines[decision.osd] = line }
        }
        return lines
    }

    private func line(for decision: SlowOSDPolicy.Decision) -> String? {
        guard let record = view.map.osds[decision.osd], record.slowStage != nil || decision.reason != nil else {
            return nil
        }
        let subject = "\(decision.osd)" + (record.machine.map { Text.clean(" on \($0)") } ?? "")
        guard record.isUp || view.isConnected(OSDIncarnation(id: decision.osd, incarnation: record.incarnation)) else {
            return "\(subject) has stopped. It was slow: \(view.records.slowOSD(decision.osd).reason)"
        }
        let state =
            switch record.slowStage {
            case nil: "It stays in service"
            case .demoted where !record.isUp: "It is demoted, and not up yet"
            case .demoted: "It is demoted, but writes still wait for it"
            case .setAside:
                "It is set aside, "
                    + (decision.isReplaced ? "and other OSDs have its data" : "so its data lacks a copy")
            }
        return "\(subject): \(decision.reason ?? "it is fast again"). \(state)"
            + (decision.explanation.map { ": \($0)" } ?? "")
    }

    /// The OSDs that stall, or have a long queue. Load can cause both, so they stay in service.
    private var overloadedOSDs: [OSDID: String] {
        let reports = view.watch.reports.compactMapValues(\.statistics.performance)
        let times = reports.values.map(\.commitMilliseconds).sorted()
        guard !times.isEmpty else { return [:] }
        let usual = times[(times.count - 1) / 2]
        var lines: [OSDID: String] = [:]
        for (id, report) in reports {
            let time = report.commitMilliseconds
            if report.stallPercent >= Self.stallPercent {
                lines[id] =
                    "\(id) stood still for \(report.stallPercent) % of the last seconds: its machine is overloaded, or "
                    + "its disk holds it up"
            } else if time >= Self.commitMilliseconds, UInt64(time) >= UInt64(usual) * Self.commitFactor {
                lines[id] =
                    "\(id) takes \(time) ms for a write, others \(usual) ms: check its \(view.records.disk(of: id))"
            }
        }
        return lines
    }
}
