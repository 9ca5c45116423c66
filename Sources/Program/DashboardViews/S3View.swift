import CommandSupport
import RADOS
import Reports
import S3
import S3Commands
import Viewers
import Wire

/// The gateways, users and buckets of S3, without secrets.
package struct S3View: Report, Sendable {
    struct Gateway: Codable {
        let name: String
        /// The age of its oldest request to the cluster.
        let waitingSeconds: UInt64?
        let problems: [String]
        /// Absent while it serves.
        var downSince: String?
    }

    let gateways: Reading<[Gateway]>
    let users: Reading<[S3Inventory.User]>
    let buckets: Reading<[S3Inventory.Bucket]>

    package init(for viewer: Viewer) async throws {
        guard try await viewer.visibility().includesS3 else { throw Visibility.denied }
        let inventory = S3Inventory(of: viewer.cluster)
        async let users = viewer.read("the S3 users", inventory.users)
        async let buckets = viewer.read("the buckets", inventory.buckets)
        gateways = await viewer.read("the S3 gateways") {
            let services: CephReport = try await viewer.monitors.report("service ls")
            let down = try await GatewaysView(for: viewer).gateways.filter { $0.kind == "s3" && $0.state != "serves" }
            let running = try [DaemonReport](json: Bytes(services.json)).filter { report in
                report.kind == "s3" && !down.contains { $0.name == report.name }
            }
            let missing = down.map {
                Gateway(name: $0.name, waitingSeconds: nil, problems: ["it does not report"], downSince: $0.downSince)
            }
            return missing
                + running.map {
                    Gateway(
                        name: $0.name, waitingSeconds: $0.wait?.seconds,
                        problems: $0.failures + ($0.faults ?? []) + $0.jobs.compactMap(\.failure))
                }
        }
        (self.users, self.buckets) = await (users, buckets)
    }
}

extension Visibility {
    var includesS3: Bool { includes(pool: S3Store.indexPool) }
}
