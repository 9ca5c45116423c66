import ArgumentParser
import Backups
import CommandSupport
import Glibc
import ImageCommands
import Reports
import Wire

struct RemoveCommand: BackupSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "rm", abstract: "Remove a backup, and free the space that only it has used.",
        discussion: """
            Backups can be removed in any order. After the newest one of an image was removed, the next one sends all data \
            again. Repeating an interrupted command frees the rest of the space.
            """, aliases: ["remove"])
    @Argument(help: "The target's name.") var target: String
    @Argument(help: ArgumentHelp("The image that was backed up, as [pool/]image.", valueName: "image-spec"))
    var spec: String
    @OptionGroup var selector: BackupSelector
    @OptionGroup var progress: ProgressOptions
    @OptionGroup var planOptions: PlanOptions
    @OptionGroup var clientOptions: ClientOptions

    func perform() async throws {
        let image = try Name(ofImage: spec)
        guard let name = selector.at else {
            throw CommandError(
                errno: EINVAL, "no backup is named: give --at NAME, see 'nacre backup ls \(target) \(image)'")
        }
        try await clientOptions.withCluster { connection in
            let target = try await connection.openTarget(target)
            try await target.requireWritable()
            let catalog = try await target.settledCatalog()
            let selected: BackupCatalog
            do { selected = try catalog.backupsOfOneImage(image, name: name, id: selector.imageId) } catch let error
                as BackupError
                where error.errno == ENOENT && !planOptions.dryRun
            {
                // An interrupted command may have removed the manifest and left its blocks, so collect garbage anyway.
                try await progress.runInterruptible("Collecting") { _ in
                    try await target.collectGarbage(for: image, in: catalog)
                }
                throw error
            }
            let plan = plan(removing: selected, of: image, from: catalog)
            try await planOptions.carryOut(plan, in: connection.cluster, output: clientOptions.output) {
                let damaged = try await progress.runWithResult(of: "Removing backup") { _ in
                    try await Backups(connection.cluster, target).remove(selected)
                }
                clientOptions.output.show(BackupRow.rows(selected, from: catalog), as: XMLNames("backups")) { _ in
                    "removed backup '\(name)' of '\(image)'"
                }
                for backup in damaged { Notice.printMessage(backup.finding(of: image, at: target).message) }
            }
        }
    }

    private func plan(removing selected: BackupCatalog, of image: Name, from catalog: BackupCatalog) -> Plan {
        let whole = selected.backups.map {
            Plan.Item(
                "backup", id: $0.head.id, name: Name("\(image)@\($0.head.name)"), "of \(TextFormat.time($0.head.time))")
        }
        let damaged = selected.damaged.map {
            Plan.Item("backup", id: "\($0.chain.imageID)-\($0.number)", name: Name("\(image)@\($0.name)"), "damaged")
        }
        let left = catalog.matching(image: image).backups.count - whole.count
        return Plan(
            "backup rm", targets: whole + damaged, losses: whole + damaged,
            notes: [
                left == 0 ? "No other backup of '\(image)' is left at this target." : "Its \(left) other backups stay."
            ])
    }
}
