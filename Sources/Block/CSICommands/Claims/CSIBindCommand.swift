import ArgumentParser
import CommandSupport
import Glibc
import ImageCommands
import RADOS
import RBD
import Wire

/// `nacre csi bind`
package struct CSIBindCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "bind", abstract: "Print the objects that bind restored or mirrored images to their claims again.",
        discussion:
            "Create the namespaces, and pipe the output to kubectl apply -f -, before workloads create empty claims.")
    @Argument(help: ArgumentHelp("The images. Default: all in the pool that name a claim.", valueName: "image"))
    var images: [String] = []
    @Option(name: .shortAndLong, help: ArgumentHelp("The pool of the volumes.", valueName: "pool[/namespace]"))
    var pool = PoolSpec.standard.description
    @Option(help: ArgumentHelp("The installation of the driver, as for the manifest.", valueName: "name"))
    var instance = Installation.defaultInstance
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var identity: IdentityOptions

    package init() {}

    package func run() async throws {
        try Installation.check(instance: instance)
        let volumes = try await ClusterConnection.with(
            monitors: try cluster.monitors, key: identity.key(of: cluster.cluster)
        ) { connection throws(CommandError) in
            do { return try await find(in: connection.cluster) } catch { throw CommandError(error) }
        }
        let bindings = Bindings(volumes, instance: instance)
        Terminal.show(bindings.text)
        for volume in bindings.volumes {
            if volume.lacksFileSystem {
                Terminal.printError("nacre: '\(volume.spec)' was never formatted: its claim gets a new volume\n")
            }
            if ClaimedVolume.isMirrorCopy(volume.header) {
                Terminal.printError("nacre: '\(volume.spec)' is a mirror's copy: promote it before its pod starts\n")
            }
            for attachment in volume.header.attachments.all {
                Terminal.printError(
                    "nacre: '\(volume.spec)' is attached to node '\(ImageSpec.displayName(attachment.holder))': if that "
                        + "is lost, run 'nacre rbd attachment rm \(volume.spec) \(attachment.number)'\n")
            }
        }
        for problem in bindings.problems.dropLast() { Terminal.printError("nacre: \(problem)\n") }
        if let problem = bindings.problems.last { throw problem }
    }

    private func find(in cluster: Cluster) async throws -> [ClaimedVolume] {
        let place = try PoolSpec(parsing: pool)
        var found = images.isEmpty ? try await ClaimedVolume.all(in: place, of: cluster) : []
        for text in images {
            let spec = try ImageSpec(parsing: text.contains("/") ? text : "\(place)/\(text)")
            guard spec.snapshot == nil, let volume = try await ClaimedVolume(spec, in: cluster) else {
                throw CommandError(errno: ENOENT, "'\(spec)' is not the image of a claim: see 'nacre csi ls'")
            }
            if !found.contains(where: { $0.id == volume.id }) { found.append(volume) }
        }
        guard !found.isEmpty else {
            throw CommandError(errno: ENOENT, "no image in '\(place)' names a claim: restore them, or give --pool")
        }
        return found
    }
}
