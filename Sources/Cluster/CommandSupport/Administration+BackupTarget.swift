import Reports

extension Administration {
    /// Fetches a target with its secrets. Throws ENOENT for an unknown name, and EACCES unless the key is that of an
    /// administrator or of the backup service.
    package func backupTarget(named name: String) async throws(CommandError) -> BackupTargetRecord {
        try await report(BackupTargetRecord.fetchCommand, ["name": name])
    }
}
