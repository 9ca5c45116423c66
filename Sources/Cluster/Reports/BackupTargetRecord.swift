/// A place outside the cluster that holds backups, as the monitors keep it.
package struct BackupTargetRecord: Report, Hashable, Sendable {
    /// The monitor command that returns a target with its secrets. It takes the argument `name`.
    package static let fetchCommand = "backup service target"

    package var name: String
    /// `s3://BUCKET/PREFIX`, or the absolute path of a directory.
    package var location: String
    /// The URL of the S3 server.
    package var endpoint: String?
    package var region: String?
    /// The certificates, as PEM, of the authorities that sign the server's certificate; nil for those of the system.
    package var caCertificate: String?
    package var accessKey: String?
    package var secretKey: String?
    /// The key that seals blocks and manifests, as 64 hexadecimal digits; nil if they are not encrypted.
    package var encryptionKey: String?
    /// True if this cluster only lists and restores.
    package var isReadOnly = false
    /// The most bytes per second that one process transfers; nil for no limit.
    package var rateLimit: UInt64?
    /// True if the bucket kept versions when the target was added.
    package var isVersioned = false
    /// For how many seconds the bucket locked new objects when the target was added; nil if it did not.
    package var retentionSeconds: UInt64?

    package init(name: String, location: String) { (self.name, self.location) = (name, location) }

    package var isDirectory: Bool { location.hasPrefix("/") }
}

/// Shows no secret if a target is interpolated into a message.
extension BackupTargetRecord: CustomStringConvertible {
    package var description: String { name }
}
