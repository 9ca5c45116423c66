import Reports

extension TargetSettings {
    /// Builds the settings from a target's record, which the monitors store.
    package init(_ record: BackupTargetRecord) throws {
        self.init(name: record.name, location: record.location)
        (endpoint, region, certificate) = (record.endpoint, record.region, record.caCertificate)
        if let access = record.accessKey, let secret = record.secretKey {
            credentials = S3Credentials(accessKey: access, secretKey: secret)
        }
        key = try record.encryptionKey.map(BackupKey.init(text:))
        (isReadOnly, bytesPerSecond) = (record.isReadOnly, record.rateLimit ?? 0)
        protection = Protection(isVersioned: record.isVersioned, retentionSeconds: record.retentionSeconds)
    }
}
