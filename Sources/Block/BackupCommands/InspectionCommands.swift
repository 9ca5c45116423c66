import ArgumentParser
import Backups
import CommandSupport
import ImageCommands
import Reports

struct ListCommand: BackupSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "ls", abstract: "List the backups at a target.",
        discussion: "ADDED is the space that a backup took in addition to the one before.", aliases: ["list"])
    @OptionGroup var source: SourceOptions
    @Argument(help: ArgumentHelp("Only those of this image, as [pool/]image.", valueName: "image-spec"))
    var spec: String?
    @OptionGroup var choice: ChoiceOptions
    @OptionGroup var clientOptions: ClientOptions

    func perform() async throws {
        let catalog = try await source.open(clientOptions).catalog()
        let chosen = catalog.matching(
            image: try spec.map { try .init(ofImage: $0) }, name: choice.at, id: choice.imageId)
        clientOptions.output.show(
            BackupRow.rows(chosen, from: catalog), as: XMLNames("backups"), plain: BackupRow.table)
    }
}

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
    @OptionGroup var choice: ChoiceOptions
    @OptionGroup var progress: ProgressOptions
    @OptionGroup var clientOptions: ClientOptions

    func perform() async throws {
        let target = try await source.open(clientOptions)
        let catalog = try await target.catalog()
        let chosen = try choice.matches(in: catalog, image: spec)
        // The path may be mistyped.
        if chosen.backups.isEmpty, chosen.damaged.isEmpty { throw catalog.missing("any image", name: nil, id: nil) }
        let failures = try await progress.result(of: "Verifying") { report in
            try await target.verify(chosen.backups) { report?($0 << 20, $1 << 20) }
        }
        var rows = chosen.backups.map(BackupRow.init)
        for (index, backup) in chosen.backups.enumerated() { rows[index].error = failures[backup]?.description }
        rows += chosen.damaged.map { BackupRow($0, in: catalog) }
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
            with: chosen.backups.compactMap(failure)
                + chosen.damaged.map { $0.error.about("backup '\($0.name)' of '\(catalog.image(of: $0))'") })
    }
}
