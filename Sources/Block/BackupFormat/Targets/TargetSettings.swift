import Wire

/// The keys with which requests to an S3 server are signed.
package struct S3Credentials: Sendable {
    package var accessKey: String
    package var secretKey: String

    package init(accessKey: String, secretKey: String) { (self.accessKey, self.secretKey) = (accessKey, secretKey) }
}

/// Everything that is needed to open a target.
package struct TargetSettings: Sendable {
    package var name: String
    /// `s3://BUCKET[/PREFIX]`, or the path of a directory.
    package var location: String
    package var endpoint: String?
    package var region: String?
    /// The CAs that sign the server's certificate, as PEM; nil for those of the system.
    package var certificate: String?
    package var credentials: S3Credentials?
    package var key: BackupKey?
    package var isReadOnly = false
    /// How many bytes of images may be backed up each second; 0 for no limit.
    package var bytesPerSecond: UInt64 = 0
    /// The bucket's versioning and retention, as of the last probe.
    package var protection = Protection()

    package init(name: String, location: String) { (self.name, self.location) = (name, location) }

    /// The target's display name for messages.
    var label: String { "target '\(name)'" }

    /// With `create`, a missing directory is created.
    func openStore(create: Bool) async throws -> (any BackupStore, Protection) {
        guard location.lowercased().hasPrefix("s3://") else {
            guard !location.contains("://"), !location.isEmpty else {
                throw BackupError.invalid("'\(location)' is not a target: give s3://BUCKET/PREFIX or a directory")
            }
            return (try await DirectoryStore.open(location, label: label, create: create), Protection())
        }
        let parts = location.dropFirst("s3://".count).split(atByte: "/")
        guard let bucket = parts.first, !parts.contains(where: { $0 == "." || $0 == ".." }) else {
            throw BackupError.invalid("'\(location)' is not a target: give s3://BUCKET or s3://BUCKET/PREFIX")
        }
        let store = try await BucketStore(self, bucket: bucket, prefix: parts.dropFirst().map { $0 + "/" }.joined())
        return (store, store.protection)
    }
}
