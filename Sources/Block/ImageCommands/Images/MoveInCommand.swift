import ArgumentParser
import CephImport
import CommandSupport
import Glibc
import RADOS
import RBD
import Reports
import Synchronization
import Wire

/// `nacre rbd move-in`
struct MoveInCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "move-in", abstract: "Copy the images of a pool from Ceph, while they are in use.",
        discussion: """
            A repetition copies what has changed. The copies can be opened after a run with --finish, which renames \
            the sources to NAME.moved. This needs Ceph's library librbd.
            """)
    @Argument(help: ArgumentHelp("The pool in Ceph.", valueName: "pool[/namespace]")) var source: String
    @Argument(help: ArgumentHelp("The images, which bring their parents. Default: all.", valueName: "image"))
    var images: [Name] = []
    @Option(help: ArgumentHelp("The configuration of the Ceph cluster.", valueName: "file"))
    var cephConf = "/etc/ceph/ceph.conf"
    @Option(help: ArgumentHelp("The user in Ceph, as for --id.", valueName: "id")) var cephId = "admin"
    @Option(help: ArgumentHelp("The file with its key.", valueName: "file")) var cephKeyring: String?
    @Option(help: ArgumentHelp("The pool in Nacre. Default: the same name.", valueName: "pool[/namespace]"))
    var to: String?
    @Option(help: ArgumentHelp("The pool for the data. Default: that of each source.", valueName: "pool"))
    var dataPool: Name?
    @Option(help: ArgumentHelp("Read at most this much from Ceph in a second, such as 100M.", valueName: "size"))
    var rate: String?
    @Flag(help: "Copy a clone as an independent image if its parent has not moved.") var flatten = false
    @Flag(help: "The last run: refuse images in use, lock and compare the others, and let their copies be opened.")
    var finish = false
    @Flag(help: "Remove the unfinished copies, and this command's snapshots in Ceph.") var cancel = false
    @OptionGroup var progress: ProgressOptions
    @OptionGroup var clientOptions: ClientOptions

    private struct Row: Report {
        var image: Name
        /// Absent after an error.
        var state: PoolMove.State?
        var error: String?
    }

    func validate() throws {
        if finish, cancel { throw ValidationError("--finish and --cancel conflict: give only one") }
    }

    private var options: PoolMove.Options {
        get throws {
            var options = PoolMove.Options()
            (options.images, options.isLastRun, options.dataPool, options.flattens) = (
                images, finish, dataPool, flatten
            )
            options.bytesPerSecond = try rate.map { try SizeText.parse($0, unit: 1 << 20, what: "--rate").rawValue }
            return options
        }
    }

    private static func naming(_ label: String, _ error: CommandError) -> CommandError {
        guard !error.description.contains("\(label.split(separator: "/").last ?? "")'") else { return error }
        return CommandError(errno: error.errno, "\(label): \(error.description)")
    }

    func run() async throws {
        try await clientOptions.rbd { cluster in
            let (place, options) = (try PoolSpec(parsing: source), try options)
            let target = try to.map { try PoolSpec(parsing: $0) } ?? place
            _ = try await cluster.existingPool(PoolSpec(pool: target.pool))
            let ceph = try await CephCluster.connect(configuration: cephConf, user: cephId, keyring: cephKeyring)
            let output = clientOptions.output
            let results = Mutex<[(row: Row, error: CommandError?)]>([])
            try await Interruption.cancelingOnSignal { [progress, cancel] in
                let moves = try await PoolMove.all(
                    from: place, of: ceph, to: target, of: cluster, options,
                    step: { title, body in try await progress.run(title, body) }, notice: Notice.printMessage)
                for move in moves {
                    try await move.run(cancels: cancel) { label, result in
                        let error: CommandError? =
                            if case .failure(let error) = result { Self.naming(label, CommandError(error)) } else {
                                nil
                            }
                        let row = Row(image: Name(label), state: try? result.get(), error: error?.description)
                        if let state = row.state { output.show(line: "\(label): \(state)") }
                        results.withLock { $0.append((row, error)) }
                    }
                }
            }
            let all = results.withLock { $0 }, failures = all.compactMap(\.error)
            output.show(all.map(\.row), as: XMLNames("images")) { _ in "" }
            for failure in failures.dropLast() { Notice.printMessage(failure.description) }
            if let last = failures.last { throw last }
        }
    }
}
