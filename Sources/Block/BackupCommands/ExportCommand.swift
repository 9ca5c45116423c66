import ArgumentParser
import Backups
import CommandSupport
import Glibc
import ImageCommands
import RBD
import Reports
import Wire

struct ExportCommand: BackupSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Write the disk in a backup to a file. With a URL or a path, this needs no cluster.",
        discussion: """
            Without --at, the newest state is written. The file is a raw disk with the holes of the image, and gets its \
            name when it is complete.
            """)
    @OptionGroup var source: SourceOptions
    @Argument(help: ArgumentHelp("The image that was backed up, as [pool/]image.", valueName: "image-spec"))
    var spec: String
    @Argument(help: "A new file, or - for standard output.") var file: String
    @OptionGroup var selector: BackupSelector
    @Flag(
        help:
            "Write zeros for blocks that cannot be read, and name them. The file stays, but the command fails.")
    var skipDamaged = false
    @OptionGroup var progress: ProgressOptions
    @OptionGroup var clientOptions: ClientOptions

    func perform() async throws {
        let image = try ImageSpec(withoutSnapshot: spec)
        let (target, catalog) = try await source.openAndReadCatalog(for: .image(image), clientOptions)
        let backup = try catalog.backup(of: Name(image.description), name: selector.at, id: selector.imageId)
        selector.printNewerBackups(than: [backup], in: catalog)
        let skipped = try await progress.runWithResult(of: "Exporting backup") { [file, skipDamaged] report in
            let output = try OutputFile(file)
            var skipped: [BackupError] = []
            func skip(_ range: Range<UInt64>, _ error: BackupError) {
                let text = "\(error): wrote \(range.count) zeros at offset \(range.lowerBound)"
                skipped.append(BackupError(errno: error.errno, text))
            }
            try await target.read(backup, skip: skipDamaged ? skip : nil, progress: { report?($0 << 20, $1 << 20) }) {
                offset, content in
                for (range, isZero) in content.zeroAndDataRanges(at: offset, of: ImageLimits.sparseBlock) where !isZero
                {
                    try output.padWithZeros(to: offset + UInt64(range.lowerBound))
                    try output.write(content[range])
                }
            }
            try output.padWithZeros(to: backup.head.image.size)
            try output.complete()
            return skipped
        }
        try fail(with: skipped)
        guard file != "-" else { return }
        clientOptions.output.show(BackupRow(backup), as: XMLNames("backup")) { _ in "wrote \(backup) to \(file)" }
    }
}
