import ArgumentParser
import CommandSupport
import RBD
import Reports
import Wire

extension RBDCommand {
    struct Pools: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "pool", abstract: "Prepare pools for images, and show their totals.",
            subcommands: [Init.self, Stats.self])

        struct Stats: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "stats", abstract: "Show how many images and snapshots there are, and how large.")
            @OptionGroup var location: PoolSpecOptions
            @OptionGroup var clientOptions: ClientOptions

            func run() async throws {
                let location = try location.spec
                try await clientOptions.images(in: location) { images in
                    var stats = PoolStats()
                    for case .success(let info) in await images.infos(try await images.list()) {
                        stats.images.add(info.header)
                    }
                    for entry in try await images.trash() {
                        if let header = try await images.trashedHeader(entry.id) { stats.trash.add(header) }
                    }
                    clientOptions.output.show(stats, as: XMLNames("stats"), plain: \.text)
                }
            }
        }

        struct Init: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "init", abstract: "Prepare a pool for images.")
            @OptionGroup var target: PoolNameOptions
            @Flag(help: "For scripts written for Ceph: a pool of another application is still refused.")
            var force = false
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws {
                let pool = try target.name
                try await clientOptions.withAdministration {
                    clientOptions.output.printMessage(try await $0.sendChange("osd pool init", ["pool": pool.text]))
                }
            }
        }
    }
}

/// The output of `rbd pool stats`.
private struct PoolStats: Report {
    /// The totals for a set of images.
    struct Totals: Codable {
        /// The number of images.
        var count = 0
        /// The number of snapshots.
        var snapCount = 0
        /// The sum of the image sizes in bytes.
        var provisionedBytes: UInt64 = 0
        /// Like `provisionedBytes`, but with each image's largest size among its head and its snapshots.
        var maxProvisionedBytes: UInt64 = 0

        mutating func add(_ header: ImageHeader) {
            count += 1
            snapCount += header.snapshots.count { !$0.isKept }
            provisionedBytes &+= header.size.rawValue
            let largest = header.snapshots.map(\.size).max() ?? header.size
            maxProvisionedBytes &+= max(largest, header.size).rawValue
        }
    }

    /// Images that are not in the trash.
    var images = Totals()
    /// Images in the trash.
    var trash = Totals()

    var text: String {
        func line(_ title: String, _ value: (Totals) -> String) -> String {
            "\(title): \(value(images))" + (trash.count > 0 ? " (\(value(trash)) in trash)" : "")
                + "\n"
        }
        return line("Total Images") { "\($0.count)" } + line("Total Snapshots") { "\($0.snapCount)" }
            + line("Provisioned Size") { TextFormat.bytes($0.provisionedBytes) }
    }
}
