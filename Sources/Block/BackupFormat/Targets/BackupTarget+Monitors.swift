import S3Wire
import Wire

/// The backups of a cluster's monitors: `monitors/CLUSTER/TIME.backup`. The monitors have sealed them with a key of
/// their own, so each file can be fetched with any tool, and be used as it is.
extension BackupTarget {
    private static let ending = ".backup"

    /// Stores the backup for this scheduled time, unless another service has done so. Then removes the oldest files, so
    /// that `keep` are left. Files that are locked stay until a later call.
    package func storeMonitorBackup(
        of cluster: UniqueID, at seconds: UInt64, keep: Int, _ fetch: () async throws -> Bytes
    ) async throws {
        try await requireWritable()
        let (folder, name) = ("monitors/\(cluster)", S3Timestamp(milliseconds: seconds * 1000).signed + Self.ending)
        let found = try await store.list(folder).filter {
            $0.hasSuffix(Self.ending) && S3Timestamp(signed: String($0.dropLast(Self.ending.count))) != nil
        }
        if !found.contains(name) { _ = try await store.createExclusively("\(folder)/\(name)", with: try await fetch()) }
        // Files with later times are not counted, because a wrong clock may have named them.
        for old in found.filter({ $0 < name }).sorted().dropLast(max(0, keep - 1)) {
            _ = try await store.remove("\(folder)/\(old)")
        }
    }
}
