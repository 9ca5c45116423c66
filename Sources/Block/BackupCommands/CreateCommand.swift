import ArgumentParser
import Backups
import CommandSupport
import Glibc
import ImageCommands
import RBD
import Reports
import Wire

struct CreateCommand: BackupSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "create", abstract: "Back up an image, a snapshot, a group or a pool.",
        discussion: """
            The images can be in use. Only blocks that have changed since the last backup are sent, and each backup can \
            be restored alone. The images of a group are backed up as they were at one moment.
            """)
    @Argument(help: ArgumentHelp("The image, as [pool/]image or [pool/]image@snap.", valueName: "image-spec"))
    var spec: String?
    @OptionGroup var scope: ScopeOptions
    @Option(help: ArgumentHelp("The target's name.", valueName: "target")) var to: String
    @Option(
        name: .customLong("as"),
        help: ArgumentHelp(
            """
            The backup's name. Default: the time in UTC. With a name, repeating the command continues an interrupted \
            backup of a group or a pool.
            """, valueName: "name"))
    var backupName: Name?
    @Flag(
        help: "Send all data again, and share no block with earlier backups. Use this after `verify` has found damage.")
    var full = false
    @OptionGroup var progress: ProgressOptions
    @OptionGroup var clientOptions: ClientOptions

    func perform() async throws {
        let scope = try scope.scope(image: spec)
        try await clientOptions.withCluster { connection in
            let backups: Backups
            do {
                let target = try await connection.openTarget(to)
                try await target.requireWritable()
                backups = Backups(connection.cluster, target) { Notice.printMessage($0) }
            } catch let error as BackupError {
                throw error.withContext(scope.subject)
            }
            let results = try await progress.runWithResult(of: "Backing up") { [backupName, full] in
                try await backups.create(scope, name: backupName, isFull: full, progress: $0) { copy in
                    Notice.printMessage("'\(copy)' is left out: back it up at its primary site")
                }
            }
            if results.allSatisfy(\.alreadyExisted), let backup = results.first?.backup {
                throw CommandError(errno: EEXIST, "\(backup) already exists: choose another name")
            }
            let made = results.compactMap { result in result.backup.map { (result, $0) } }
            clientOptions.output.show(made.map { BackupRow($1) }, as: XMLNames("backups")) { _ in
                guard !results.isEmpty else { return "there are no images to back up" }
                return made.map { result, backup in
                    "\(backup): "
                        + (result.alreadyExisted ? "done before\n" : "\(TextFormat.bytes(result.bytesSent)) sent\n")
                }.joined()
            }
            for finding in results.flatMap(\.findings) { Notice.printMessage(finding.message) }
            try fail(with: results.compactMap(\.failure))
        }
    }
}
