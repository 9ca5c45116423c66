import ArgumentParser
import CommandSupport
import ImageCommands
import RBD
import Reports
import Wire

/// `nacre csi ls`
package struct CSIListCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "ls", abstract: "List the images of claims, with the nodes that have them attached.")
    @Option(name: .shortAndLong, help: ArgumentHelp("The pool of the volumes.", valueName: "pool[/namespace]"))
    var pool = PoolSpec.standard.description
    @OptionGroup var clientOptions: ClientOptions

    private struct Row: Report {
        var claim: String
        var image: Name
        var size: UInt64
        var nodes: [Name]
    }

    package init() {}

    package func run() async throws {
        try await clientOptions.rbd { cluster in
            let rows = try await ClaimedVolume.all(in: PoolSpec(parsing: pool), of: cluster).map {
                Row(claim: "\($0.claim)", image: Name("\($0.spec)"), size: $0.header.size.rawValue, nodes: $0.nodes)
            }
            clientOptions.output.show(rows, as: XMLNames("volumes")) { rows in
                TextFormat.table(
                    [("CLAIM", .left), ("IMAGE", .left), ("SIZE", .right), ("NODES", .left)],
                    rows.map { row in
                        let nodes = row.nodes.map(\.text).joined(separator: ",")
                        return [row.claim, row.image.text, TextFormat.bytes(row.size), nodes].map { Text.clean($0) }
                    })
            }
        }
    }
}
