import ArgumentParser
import Backups
import CommandSupport
import ImageCommands
import Reports

struct VerifyCommand: BackupSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "verify", abstract: "Check that backups can be restored.",
        discussion: """
            Reads every block and compares it with its digest. Without --at, all backups are checked; a block that \
            several share is read once.
            """)
    @OptionGroup var source: SourceOptions
    @Argument(help: ArgumentHelp("Only those of this image, as [pool/]image.", valueName: "image-spec"))
    var spec: String?
    @OptionGroup var selector: BackupSelector
    @OptionGroup var progress: ProgressOptions
    @OptionGroup var clientOptions: ClientOptions

    func perform() async throws {
        let target = try await source.open(clientOptions)
        let catalog = try await target.settledCatalog()
        let selected = try selector.matchingBackups(in: catalog, image: spec)
        // An empty target is an error, because its path may be mistyped.
        if selected.backups.isEmpty, selected.damaged.isEmpty { throw catalog.missing("any image", name: nil, id: nil) }
        let failures = try await progress.runWithResult(of: "Verifying") { report in
            try await target.verify(selected.backups) { report?($0 << 20, $1 << 20) }
        }
        var rows = selected.backups.map(BackupRow.init)
        for (index, backup) in selected.backups.enumerated() { rows[index].error = failures[backup]?.description }
        rows += selected.damaged.map { BackupRow($0, in: catalog) }
        clientOptions.output.show(rows, as: XMLNames("backups")) { rows in
            "\(rows.count { $0.error == nil }) of \(rows.count) backups can be restored"
        }
        let newest = Set(Dictionary(catalog.backups.map { ($0.head.id, $0) }) { $1 }.values)
        func failure(of backup: StoredBackup) -> BackupError? {
            guard let error = failures[backup], newest.contains(backup) else { return failures[backup] }
            return BackupError(
                errno: error.errno,
                "\(error); later backups can inherit this: make one with 'nacre backup create IMAGE --to TARGET --full'"
            )
        }
        try fail(
            with: selected.backups.compactMap(failure)
                + selected.damaged.map { $0.error.withContext("backup '\($0.name)' of '\(catalog.image(of: $0))'") })
    }
}
