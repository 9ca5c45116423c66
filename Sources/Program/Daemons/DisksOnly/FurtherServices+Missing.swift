import ClusterMap
import CommandSupport
import Logging
import Monitor
import RADOS
import Wire

extension FurtherServices {
    package static let areBuilt = false

    static let s3Pools: [Name] = []

    static func createS3Pools(in cluster: Cluster) async throws(CommandError) { throw missing("S3") }

    static func startMetadataServer(
        _ configuration: MetadataServerConfiguration, monitors: [Endpoint], key: KeySource, _ logger: Logger
    ) async throws(CommandError) -> @Sendable () async -> Void { throw missing("file systems") }

    static func callWebhook(_ request: WebhookRequest) async -> WebhookFailure? {
        WebhookFailure(missing("webhooks").description)
    }

    static func runBackups(on cluster: Cluster, name: String, _ logger: Logger) async {
        logger.error("this host runs no backups: \(missing("backups").description)")
    }
}

extension RunningDaemon {
    static func s3(_ configuration: S3Configuration, monitors: [Endpoint], key: KeySource)
        async throws(CommandError) -> RunningDaemon
    { throw FurtherServices.missing("S3") }
}
