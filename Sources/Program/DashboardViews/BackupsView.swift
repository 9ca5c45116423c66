import BackupCommands
import Backups
import CommandSupport
import Glibc
import Reports
import Viewers
import Wire

/// The backups at a target. Like `nacre backup ls`, this needs the right to read the target's secrets.
package struct BackupsView: Report, Sendable {
    struct List: Codable {
        let total: Int
        /// Damaged backups first.
        let newest: [BackupRow]
    }

    let backups: Reading<List>

    package init(target: String, image: Name?, offset: Int, limit: Int, for viewer: Viewer) async throws {
        // The monitors' refusal would suggest a right that also reveals all keys.
        guard
            viewer.capabilities.allowsCommand(
                BackupTargetRecord.fetchCommand, ["name": target], needing: [.read, .execute])
        else {
            throw CommandError(
                errno: EACCES, "a target has the backups of all pools: ask an administrator to list them")
        }
        let record = try await viewer.monitors.backupTarget(named: target), visibility = try await viewer.visibility()
        let catalog = await viewer.read("backup target '\(target)'", timeout: .seconds(10)) {
            var settings = try TargetSettings(record)
            settings.isReadOnly = true
            return try await BackupTarget.open(settings).catalog()
        }
        backups = catalog.map { catalog in
            let found = catalog.matching(image: image)
            let damaged = found.damaged.filter { visibility.includes(image: catalog.image(of: $0)) }
            let intact = found.backups.filter { visibility.includes(image: $0.head.image.name) }
            let newest = intact.sorted { $0.head.time < $1.head.time }.suffix(offset + limit).reversed()
            let rows = damaged.map { BackupRow($0, in: catalog) } + newest.map(BackupRow.init)
            return List(total: damaged.count + intact.count, newest: Array(rows.dropFirst(offset).prefix(limit)))
        }
    }
}
