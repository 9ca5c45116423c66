import BackupScheduling
import CommandSupport
import Logging
import RADOS
import S3
import S3Commands
import Wire

extension FurtherServices {
    package static let areBuilt = true

    static let s3Pools = [S3Store.indexPool, S3Store.dataPool]

    static func createS3Pools(in cluster: Cluster) async throws(CommandError) {
        _ = try await S3Pools(of: cluster)
    }

    /// Runs the schedules of backups until the task is cancelled.
    static func runBackups(on cluster: Cluster, name: String, _ logger: Logger) async {
        await BackupService(cluster, name: name) { logger.notice("\($0)") }.run()
    }
}
