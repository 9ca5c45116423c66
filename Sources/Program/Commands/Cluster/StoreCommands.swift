import ArgumentParser
import CommandSupport

struct StoreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "store",
        abstract: "Inspect the store of an OSD that is not running.",
        discussion: "DIR is the directory that the OSD got with --data. The OSD must not be running.",
        subcommands: [Fsck.self, RepairReportCommand.self, Export.self, Import.self, Stat.self])

    /// The output format.
    struct FormatOptions: ParsableArguments {
        @Argument(help: ArgumentHelp("The directory of the store.", valueName: "dir"))
        var directory: String
        @Option(name: .shortAndLong, help: "The form of the result.")
        var format = OutputFormat.plain
        @Flag(help: "Print JSON on several lines.")
        var prettyFormat = false

        var tools: StoreTools {
            StoreTools(
                output: format.output(isPretty: prettyFormat),
                progress: .watched)
        }
    }

    struct Fsck: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "fsck",
            abstract: "Check every reference and checksum.",
            discussion: """
                Shows a line for each error, and exits with 1 if there is any. Replays the journal, as the next start \
                of the OSD would, and changes nothing else.
                """)
        @OptionGroup var format: FormatOptions
        @Flag(help: "Check the metadata only, not the data.")
        var quick = false
        func run() throws { try format.tools.check(directory: format.directory, isQuick: quick) }
    }

    struct RepairReportCommand: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "repair-report", abstract: "Check, and show how to repair each error.",
            discussion: "Changes nothing except what fsck does. Exits with 1 if there is any error.")
        @OptionGroup var format: FormatOptions
        @Flag(help: "Check the metadata only, not the data.")
        var quick = false
        func run() throws { try format.tools.showRepairReport(directory: format.directory, isQuick: quick) }
    }

    struct Export: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "export",
            abstract: "Write placement groups to a file.",
            discussion: """
                The file contains the objects with their clones, data, attributes and omaps, and the logs of the PGs, \
                protected by checksums. From level 11 on, blocks that snapshots share are written only once. The \
                file also contains the shards of erasure-coded PGs. If the store has shards of a PG but no copy, \
                --pgid takes all shards that the PG could have with any pg_num.
                """)
        @OptionGroup var format: FormatOptions
        @Option(help: ArgumentHelp("Only this PG, as 3.1f.", valueName: "pgid"))
        var pgid: String?
        @Option(help: ArgumentHelp("The file to make; - is standard output.", valueName: "path"))
        var file = "-"
        func run() throws { try format.tools.export(directory: format.directory, only: pgid, to: file) }
    }

    struct Import: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "import",
            abstract: "Import placement groups from a file of `export`.",
            discussion: """
                The store must belong to the same cluster. It must not contain any of these PGs, or a PG that has got \
                their objects by a change of pg_num. The whole file is checked before anything is written.
                """)
        @OptionGroup var format: FormatOptions
        @Option(help: ArgumentHelp("The file to read; - is standard input, which must be a file.", valueName: "path"))
        var file = "-"
        func run() throws { try format.tools.importPGs(directory: format.directory, from: file) }
    }

    struct Stat: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "stat", abstract: "Show which OSD a store belongs to, and what it contains.")
        @OptionGroup var format: FormatOptions
        func run() throws { try format.tools.stat(directory: format.directory) }
    }
}
