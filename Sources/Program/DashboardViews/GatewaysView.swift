import MonitorCommands
import RBD
import Reports
import Viewers

/// The gateways that the monitors know, also those that do not report. It names no image.
package struct GatewaysView: Report, Sendable {
    struct Gateway: Codable {
        let name: String
        /// `s3`, or `disks` for NBD, NVMe and shared memory.
        let kind: String
        /// As in `gateway ls`.
        let state: String
        /// In ISO 8601; absent while it serves.
        let downSince: String?
        let images: UInt32?
    }

    let gateways: [Gateway]

    package init(for viewer: Viewer) async throws {
        let lines: [GatewayLine] = try await viewer.monitors.report("gateway ls")
        gateways = lines.map { line in
            Gateway(
                name: line.name, kind: line.addrs.contains { $0.hasPrefix("http") } ? "s3" : "disks", state: line.state,
                downSince: line.silentSince, images: line.numImages)
        }
    }
}

extension ImageLoadHistory.Series {
    package init(of spec: ImageSpec, forDay isDay: Bool, for viewer: Viewer) async throws {
        guard try await viewer.visibility().includes(spec.place) else { throw Visibility.denied }
        self = try await viewer.monitors.report(Self.command, ["image": spec.description, "day": "\(isDay)"])
    }
}
