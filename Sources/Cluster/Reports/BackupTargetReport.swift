/// A line of `backup target ls`: a target without its secrets.
package struct BackupTargetReport: Report, Hashable, Sendable {
    package var name: String
    package var location: String
    package var endpoint: String?
    package var region: String?
    package var encrypted: Bool
    package var readOnly: Bool
    /// Bytes per second.
    package var rateLimit: UInt64?
    package var versioned: Bool
    /// For how many seconds the bucket locks new objects.
    package var retentionSeconds: UInt64?

    package init(_ target: BackupTargetRecord) {
        (name, location, endpoint, region) = (target.name, target.location, target.endpoint, target.region)
        (encrypted, readOnly, rateLimit) = (target.encryptionKey != nil, target.isReadOnly, target.rateLimit)
        (versioned, retentionSeconds) = (target.isVersioned, target.retentionSeconds)
    }
}
