import Protocol
import RADOS
import RBD
import Reports
import Wire

/// The state of a mirrored image at one site, as `rbd mirror` shows it.
package struct SiteState: Sendable {
    package enum Activity: String, Sendable, CaseIterable {
        case unknown, error, syncing, replaying, stopped
        case starting = "starting_replay"
    }

    /// True if the site's mirror service has sent a recent heartbeat.
    package var isUp: Bool
    package var activity: Activity
    package var description: String
    /// When the service last reported; 0 for never.
    package var time: UInt64

    /// The state as text, such as `up+replaying`.
    package var text: String { (isUp ? "up+" : "down+") + activity.rawValue }

    init(_ report: MirrorReport?, isUp: Bool, peerRole: ImageMirror.Role?) {
        (self.isUp, time) = (isUp, report?.time ?? 0)
        (activity, description) = report.map { Self.describe($0, peerRole) } ?? (.unknown, "status not found")
    }

    private static func describe(_ report: MirrorReport, _ peerRole: ImageMirror.Role?) -> (Activity, String) {
        guard report.role != .split else { return (.error, "split-brain") }
        guard report.problem.isEmpty else { return (.error, Text.clean(report.problem)) }
        switch report.role {
        case .primary: return (.stopped, "local image is primary")
        case .demoted: return (.unknown, "local image is demoted")
        case .takingOver: return (.error, "a forced promotion is not complete")
        case .split, .secondary, nil:
            guard report.baseTime != 0 else {
                return report.percent.map { (.syncing, "bootstrapping, IMAGE_SYNC/COPY_IMAGE \($0)%") } ?? (
                    .starting, "starting replay"
                )
            }
            let isComplete = report.percent == nil && report.baseTime >= report.sourceTime
            if peerRole == .demoted, isComplete { return (.unknown, "remote image demoted") }
            return (.replaying, "replaying, " + metricsJSON(report))
        }
    }

    /// The JSON that ceph-csi and other programs read from a description.
    private static func metricsJSON(_ report: MirrorReport) -> String {
        let rate = UInt64(Double(report.bytes) * 1000 / Double(max(1, report.milliseconds)))
        var fields = [
            "bytes_per_second": "\(rate).0", "bytes_per_snapshot": "\(report.bytes).0",
            "last_snapshot_bytes": "\(report.bytes)", "last_snapshot_sync_seconds": "\(report.milliseconds / 1000)",
            "local_snapshot_timestamp": "\(report.baseTime)",
            "remote_snapshot_timestamp": "\(max(report.sourceTime, report.baseTime))",
            "replay_state": report.percent == nil ? "\"idle\"" : "\"syncing\"",
        ]
        if let percent = report.percent {
            (fields["syncing_percent"], fields["syncing_snapshot_timestamp"]) = ("\(percent)", "\(report.sourceTime)")
        }
        return "{" + fields.sorted { $0.key < $1.key }.map { "\"\($0.key)\":\($0.value)" }.joined(separator: ",") + "}"
    }
}

/// The state of a mirrored image at both sites. It comes from local records, so it is available while the link is down.
package struct MirrorStatus: Sendable {
    package var image: MirroredImage
    package var own: SiteState
    /// Nil without a peer.
    package var peer: SiteState?
    /// The time of the newest complete copy; nil if there is none.
    package var copiedTime: UInt64?

    /// The state for the pool's summary. A healthy primary reports the state of its copy.
    package var summary: SiteState { image.mirror.role == .primary && own.activity != .error ? peer ?? own : own }
}

extension PoolMirror {
    package func statuses(of all: [MirroredImage]) async throws(RBDError) -> [MirrorStatus] {
        try await statuses(of: all, hasPeer: try await network.link(.voters)?.peer != nil)
    }

    /// This only reads the pool, so a read-only key is enough.
    package func statuses(of all: [MirroredImage], hasPeer: Bool) async throws(RBDError) -> [MirrorStatus] {
        let isUp = try await !directory.services().isEmpty
        let isPeerUp = try await directory.contact().map {
            $0.hasService && directory.age(of: $0.time) < MirrorLimits.silenceSeconds
        }
        return try await all.concurrentMap { image async throws(RBDError) in
            var own = try await mailbox(image).readReport(by: .own) ?? MirrorReport()
            // The service may not have seen a change of the role yet.
            if own.role != image.mirror.role { (own.problem, own.percent) = ("", nil) }
            own.update(from: image)
            let peerReport = try await mailbox(image).readReport(by: .peer)
            let copy = image.mirror.isCopy ? own : peerReport?.role == .secondary ? peerReport : nil
            return MirrorStatus(
                image: image, own: SiteState(own, isUp: isUp, peerRole: peerReport?.role),
                peer: hasPeer ? SiteState(peerReport, isUp: isPeerUp ?? false, peerRole: own.role) : nil,
                copiedTime: copy.flatMap { $0.baseTime == 0 ? nil : $0.baseTime })
        }
    }
}
