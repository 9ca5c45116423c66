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
    @OptionGroup var selector: BackupSelector
    @OptionGroup var clientOptions: ClientOptions

    func perform() async throws {
        let catalog = try await source.open(clientOptions).settledCatalog()
        let selected = catalog.matching(
            image: try spec.map { try .init(ofImage: $0) }, name: selector.at, id: selector.imageId)
        clientOptions.output.show(
            BackupRow.rows(selected, from: catalog), as: XMLNames("backups"), plain: BackupRow.table)
    }
}
