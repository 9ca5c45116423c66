import Backups
import RBD
import Reports
import Wire

/// A backup in the results of commands.
package struct BackupRow: Report, Sendable {
    var image: Name
    var name: Name
    /// See `--image-id`.
    var id: String
    var cluster: String
    /// The manifest's folder at the target, and its number there.
    var chain: String
    var number: UInt64
    var time: String?
    var size: UInt64?
    /// The stored size of the blocks that this backup uploaded.
    var addedBytes: UInt64?
    var snapshot: Name?
    var group: Name?
    var schedule: String?
    /// The namespace and name of the image's claim in Kubernetes.
    var claim: String?

    /// When the object lock of the backup's oldest block expires.
    var lockedUntil: String?
    /// Why the backup cannot be restored.
    var error: String?

    package init(_ backup: StoredBackup) {
        let head = backup.head
        (image, name, id) = (head.image.name, head.name, head.id)
        (cluster, chain, number) = (backup.chain.clusterID, backup.chain.description, backup.attempt.number)
        (time, size, addedBytes) = (TextFormat.time(head.time), head.image.size, head.addedBytes)
        (snapshot, group, schedule) = (head.snapshot, head.group?.name, head.run?.schedule)
        claim = VolumeClaim(head.image.metadata.map { (key: $0.key, value: $0.value) })?.description
        lockedUntil = head.lockedUntil.map(TextFormat.time)
    }

    package init(_ backup: DamagedBackup, in catalog: BackupCatalog) {
        (image, name, id) = (catalog.image(of: backup), backup.name, backup.chain.imageID)
        (cluster, chain, number) = (backup.chain.clusterID, backup.chain.description, backup.number)
        error = backup.error.description
    }

    /// One row for each selected backup, sorted by image and then oldest first.
    static func rows(_ selected: BackupCatalog, from catalog: BackupCatalog) -> [BackupRow] {
        (selected.backups.map(BackupRow.init) + selected.damaged.map { BackupRow($0, in: catalog) }).sorted {
            $0.image < $1.image
        }
    }

    /// Columns that are empty in all rows are left out.
    static func table(_ rows: [BackupRow]) -> String {
        let all: [(String, Alignment, (BackupRow) -> String?)] = [
            ("IMAGE", .left, { $0.image.text }), ("NAME", .left, { $0.name.text }), ("TIME", .left, { $0.time }),
            ("SIZE", .right, { $0.size.map(TextFormat.bytes) }),
            ("ADDED", .right, { $0.addedBytes.map(TextFormat.bytes) }),
            ("ID", .left, { $0.id }), ("SNAPSHOT", .left, { $0.snapshot?.text }), ("GROUP", .left, { $0.group?.text }),
            ("CLAIM", .left, { $0.claim }), ("LOCKED UNTIL", .left, { $0.lockedUntil }), ("ERROR", .left, { $0.error }),
        ]
        let columns = all.filter { column in rows.contains { column.2($0) != nil } }
        return TextFormat.table(
            columns.map { ($0.0, $0.1) }, rows.map { row in columns.map { Text.clean($0.2(row) ?? "-") } })
    }
}
