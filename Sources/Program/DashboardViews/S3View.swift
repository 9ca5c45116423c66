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
            return try [DaemonReport](json: Bytes(services.json)).filter { $0.kind == "s3" }.map {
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
