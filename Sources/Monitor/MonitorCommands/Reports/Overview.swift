import Wire

/// The reply to `overview`: a live summary of the cluster. `nacre top` and the web page display it.
package struct Overview: Report, Hashable, Sendable {
    /// The monitor command that returns only `images`.
    package static let imagesCommand = "overview images"

    /// A host and its disks.
    package struct Host: Codable, Hashable, Sendable {
        /// Empty for OSDs that are in no host.
        package var name: String
        package var osds: [OSD]
    }

    package struct OSD: Codable, Hashable, Sendable {
        package var id: Int32
        package var up: Bool
        package var `in`: Bool
        package var bytes: UInt64
        package var bytesUsed: UInt64
        /// The commit latency in milliseconds.
        package var commitMs: UInt32
        /// Why the OSD is reported as slow; absent if it is not.
        package var slow: String?
        /// Absent from monitors of earlier releases.
        package var disk: DiskLine?
        /// The number of PGs that the OSD should hold.
        package var pgs: Int?
        /// When a down OSD will be marked out, so that recovery begins; absent if it stays in.
        package var outInSeconds: UInt64?
    }

    /// An image that clients use through gateways.
    package struct Image: Codable, Hashable, Sendable {
        /// As `pool/image`.
        package var image: Name
        package var writeOpPerSec: UInt64
        package var readOpPerSec: UInt64
        /// Milliseconds that a request takes.
        package var writeMs: Double
        package var readMs: Double
        /// The milliseconds of the slowest request in the last minutes, and where it spent most of them.
        package var slowestMs: Double
        package var slowestCause: String
    }

    /// Seconds since 1970.
    package var time: UInt64
    package var fsid: String
    package var health: HealthReport
    package var monitors: [MonitorReport]
    package var osdmap: OSDCounts
    package var pgmap: PGCounts
    package var gateways: GatewayCounts
    package var hosts: [Host]
    /// The busiest first.
    package var images: [Image]
    /// The newest lines of the log, oldest first.
    package var log: [LogReport]
    /// Absent from monitors of earlier releases.
    package var details: Details?

    /// Additional data that only the web page shows.
    package struct Details: Codable, Hashable, Sendable {
        /// The setting `cluster_name`.
        package var name: String?
        package var pools: [Pool]
        /// The last day, oldest first.
        package var history: [UsageHistory.Sample]
        /// The bytes of all copies that are added each day; absent while the history is too short.
        package var growthPerDay: Double?
        /// The peak number of degraded or misplaced copies during the current recovery.
        package var recoveryPeak: UInt64
        package var versions: [String]
        /// Which of `backups`, `mirror`, `s3` and `files` the cluster has. This and the following fields are absent from
        /// monitors of earlier releases.
        package var sections: [String]?
        package var hosts: [HostReport]?
        /// The hosts and OSDs that stay in while they are down.
        package var noout: [String]?
        /// The names of the running services, by kind.
        package var services: [String: [String]]?
    }

    package struct Pool: Codable, Hashable, Sendable {
        package var name: Name
        package var application: String
        package var size: UInt8
        package var pgNum: UInt32
        package var stored: UInt64
        /// The bytes that the pool can still store, within its quota.
        package var available: UInt64
        /// The k of an erasure-coded pool.
        package var dataShards: Int?
        /// The bytes that compression has saved in all copies, and those still pending; absent without compression.
        package var savedBytes: UInt64?
        package var pendingBytes: UInt64?
        /// These are absent from monitors of earlier releases. A quota of 0 means no limit.
        package var minSize: UInt8?
        package var objects: UInt64?
        package var quotaBytes: UInt64?
        package var quotaObjects: UInt64?
        /// False while some PGs have not reported, so that `stored` and `objects` are too low.
        package var isComplete: Bool?
    }
}

/// In which order images are listed.
package enum ImageOrder: Character, CaseIterable, Sendable {
    case writes = "w", reads = "r", latency = "l", slowest = "s", name = "n"

    fileprivate func sortKey(_ image: Overview.Image) -> Double {
        switch self {
        case .writes: Double(image.writeOpPerSec)
        case .reads: Double(image.readOpPerSec)
        case .latency: image.writeMs + image.readMs
        case .slowest: image.slowestMs
        case .name: 0
        }
    }

    package func sorted(_ images: [Overview.Image]) -> [Overview.Image] {
        images.sorted { (sortKey($1), $0.image) < (sortKey($0), $1.image) }
    }
}

/// A line of a screen, without control characters, and its style.
package struct ScreenLine: Hashable, Sendable {
    package enum Style: Hashable, Sendable { case plain, title, good, warning, bad }
    package var text: String
    package var tone: Style

    package init(text: String, tone: Style = .plain) { (self.text, self.tone) = (text, tone) }
}

extension Overview {
    /// The lines for a screen of this size, with as many images and log lines as fit.
    package func screen(width: Int, height: Int = .max, by order: ImageOrder = .writes) -> [ScreenLine] {
        let worst = health.diagnosis?.first.flatMap { $0.effect > .advice ? $0 : nil }
        let tone = worst?.effect.isOutage == true ? .bad : health.status.tone
        var lines = [ScreenLine(text: summary, tone: tone)]
        if let worst { lines.append(ScreenLine(text: "  \(worst.summary) \(worst.cause)", tone: tone)) }
        for (_, check) in health.inOrder.prefix(5) where check.muted != true {
            lines.append(ScreenLine(text: "  " + check.summary.message, tone: check.severity.tone))
        }
        lines.append(ScreenLine(text: ""))
        lines += hostLines(width).prefix(max(3, height / 3))
        let log = log.suffix(max(3, min(10, height / 4))).map(Self.line)
        let rows = max(1, height - min(height, lines.count + log.count + 3))
        let table = TextFormat.table(
            [
                ("IMAGE", .left), ("WR/s", .right), ("RD/s", .right), ("WR ms", .right), ("RD ms", .right),
                ("SLOWEST", .left),
            ], order.sorted(images).prefix(rows).map(Self.cells)
        ).split(separator: "\n")
        if !table.isEmpty { lines.append(ScreenLine(text: "")) }
        lines += table.enumerated().map { ScreenLine(text: String($1), tone: $0 == 0 ? .title : .plain) }
        lines.append(ScreenLine(text: ""))
        return (lines + log).prefix(height).map { ScreenLine(text: Self.truncated($0.text, to: width), tone: $0.tone) }
    }

    private var summary: String {
        let mons = monitors.map { $0.name + ($0.leads == true ? "*" : "") + ($0.isHere == false ? " (away)" : "") }
        let used = pgmap.bytesTotal == 0 ? 0 : Double(pgmap.bytesUsed) / Double(pgmap.bytesTotal) * 100
        let data = pgmap.data
        var parts = [
            health.status.rawValue, "mon \(mons.joined(separator: " "))", "osd \(osdmap.numUpOsds)/\(osdmap.numOsds)",
            "\(TextFormat.decimal(used, 0)) % of \(TextFormat.bytes(pgmap.bytesTotal))",
            "wr \(data.writeOpPerSec ?? 0)/s",
            "rd \(data.readOpPerSec ?? 0)/s",
        ]
        if data.recoveringBytesPerSec >= 1 {
            let left = data.recoverySecondsLeft.map { ", \(TextFormat.duration($0))" } ?? ""
            parts.append("recovery \(TextFormat.bytes(UInt64(min(data.recoveringBytesPerSec, 1e18))))/s\(left)")
        }
        return parts.joined(separator: "   ")
    }

    private func hostLines(_ width: Int) -> [ScreenLine] {
        let column = min(20, hosts.map { TextFormat.width(of: Text.short($0.name)) }.max() ?? 0)
        return hosts.flatMap { host -> [ScreenLine] in
            let cells = host.osds.map(\.cell)
            let cell = (cells.map { TextFormat.width(of: $0) }.max() ?? 0) + 3
            let each = max(1, (width - column - 2) / max(1, cell))
            return stride(from: 0, to: max(1, cells.count), by: each).map { start in
                let name = start == 0 ? Text.short(host.name) : ""
                let row = host.osds[min(start, cells.count)..<min(start + each, cells.count)]
                let text = row.map { Self.padded($0.cell, cell) }.joined()
                let tone: ScreenLine.Style =
                    row.contains { !$0.up } ? .bad : row.contains { $0.slow != nil } ? .warning : .plain
                return ScreenLine(text: Self.padded(Self.truncated(name, to: 20), column + 2) + text, tone: tone)
            }
        }
    }

    private static func cells(_ image: Image) -> [String] {
        let slowest =
            image.slowestMs == 0
            ? ""
            : "\(TextFormat.decimal(image.slowestMs, image.slowestMs < 10 ? 1 : 0)) ms, "
                + Text.short(image.slowestCause)
        return [
            Text.short(image.image), "\(image.writeOpPerSec)", "\(image.readOpPerSec)",
            TextFormat.decimal(image.writeMs, 1), TextFormat.decimal(image.readMs, 1), slowest,
        ]
    }

    private static func line(_ line: LogReport) -> ScreenLine {
        let tone: ScreenLine.Style =
            line.priority == "[ERR]" ? .bad : line.priority == "[WRN]" ? .warning : .plain
        return ScreenLine(text: "\(line.stamp)  \(Text.clean(line.message))", tone: tone)
    }

    private static func padded(_ text: String, _ width: Int) -> String {
        text + String(repeating: " ", count: max(0, width - TextFormat.width(of: text)))
    }

    private static func truncated(_ text: String, to width: Int) -> String {
        guard TextFormat.width(of: text) > width else { return text }
        var (cut, taken) = ("", 0)
        for character in text {
            taken += TextFormat.width(of: String(character))
            if taken >= width { break }
            cut.append(character)
        }
        return cut + "…"
    }
}

extension Overview: ReadableReport {
    package var text: String { screen(width: 160).map { $0.text + "\n" }.joined() }
}

extension Overview.OSD {
    fileprivate var cell: String {
        guard up else { return "osd.\(id) down" }
        let used = bytes == 0 ? 0 : Double(bytesUsed) / Double(bytes) * 100
        return "osd.\(id) \(TextFormat.decimal(used, 0)) % \(commitMs) ms" + (self.in ? "" : " out")
            + (slow == nil ? "" : " !")
    }
}

extension HealthReport.Severity {
    fileprivate var tone: ScreenLine.Style {
        switch self {
        case .ok: .good
        case .warning: .warning
        case .error: .bad
        }
    }
}
