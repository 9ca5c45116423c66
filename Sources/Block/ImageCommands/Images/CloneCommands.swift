import ArgumentParser
import CommandSupport
import Glibc
import Protocol
import RADOS
import RBD
import Reports
import Wire

extension RBDCommand {
    struct Clone: AsyncParsableCommand, TargetArguments {
        static let configuration = CommandConfiguration(
            commandName: "clone",
            abstract: "Create an image with the content of a snapshot. It takes no space until it is written.")
        @Argument(
            help: ArgumentHelp(
                "The snapshot, as [pool/]image@snap, and the new image, as [pool/]image.", valueName: "spec"))
        var specs: [String] = []
        @OptionGroup var location: PoolAndImageOptions
        @Option(help: "The snapshot's name.") var snap: Name?
        @OptionGroup var destination: DestinationOptions
        @Option(help: "The size of its objects, a power of two from 4K to 32M. Default: the parent's.")
        var objectSize: String?
        @Option(help: "The same as a power of two, from 12 to 25.") var order: UInt8?
        @Option(
            name: [.customLong("image-feature"), .customLong("image-features")],
            help: "Its features, as for `create`.")
        var features: [String] = []
        @Option(
            help: """
                The stripe unit: how many bytes in a row are in the same object, from 4K to the size of an object, \
                with suffix K or M.
                """)
        var stripeUnit: String?
        @Option(help: "The stripe count: over how many objects the data is striped.") var stripeCount: UInt64?
        @Option(help: "Store its data in this pool, and only its metadata in its own.") var dataPool: Name?
        @Flag(help: "Let several clients write at once: leave out the feature exclusive-lock.") var imageShared = false
        @Flag(help: "Copy blocks of 4K instead of whole objects. That is faster, but Ceph's clients cannot use it.")
        var byBlocks = false
        @Flag(help: "For scripts written for Ceph: no progress is shown anyway.") var noProgress = false
        @OptionGroup var clientOptions: ClientOptions

        private var images: (source: (image: ImageSpec, snapshot: Name), child: ImageSpec) {
            get throws(CommandError) {
                var arguments = specs[...]
                let source = try ImageSpec(
                    spec: location.image == nil ? arguments.popFirst() : nil, pool: location.pool,
                    namespace: location.namespace,
                    image: location.image, snapshot: snap)
                guard let snapshot = source.snapshot else {
                    throw CommandError(errno: EINVAL, "'\(source)' names no snapshot: give [pool/]image@snap")
                }
                arguments = try ImageArguments.requireArgumentCount(
                    arguments, destination.dest == nil ? ["new image"] : [])[...]
                return ((source, snapshot), try destination.imageSpec(arguments.first))
            }
        }
        var targets: [String] { get throws { [try images.source.image.description, try images.child.description] } }

        func run() async throws {
            let (source, child) = try images
            // The new image has the size of the snapshot, so only the layout matters.
            let image = try NewImage(
                size: "1", objectSize: objectSize, order: order, features: features, stripeUnit: stripeUnit,
                stripeCount: stripeCount, dataPool: dataPool, isShared: imageShared)
            try await clientOptions.rbd { cluster in
                let target = try await cluster.images(in: child.place)
                let images = try await cluster.images(in: source.image.place)
                let parent = try await images.info(source.image.image).header
                // The object size is the parent's, unless options override it.
                var options = try image.request.options(like: ImageLayout(order: parent.order))
                if byBlocks { options.clonesWholeObjects = false }
                options.prefersWholeObjects = try await cluster.admitsCephClients()
                try await images.clone(
                    source.snapshot, of: source.image.image, to: child.image, in: target, options: options)
            }
        }
    }

    struct Children: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "children", abstract: "Show the clones of an image, or of a snapshot of it.")
        @OptionGroup var target: SnapshotOptionsGroup
        @Option(help: "The snapshot's number.") var snapId: UInt64?
        @Flag(name: .shortAndLong, help: "Also those in the trash.") var all = false
        @Flag(help: "Also the clones of clones.") var descendants = false
        @OptionGroup var clientOptions: ClientOptions

        private struct Row: Report {
            /// The clone's pool.
            var pool: Name
            /// The namespace; empty for the default one.
            var poolNamespace: Name
            /// The clone's name; empty if it has none.
            var image: Name
            /// The clone's id; present only if all clones were requested.
            var id: String?
            /// Whether the clone has no name, as in the trash; present only if all clones were requested.
            var trash: Bool?

            init(_ location: ImageLocation, isLong: Bool) {
                (pool, poolNamespace) = (location.place.pool, location.place.namespace)
                image = location.name ?? ""
                if isLong { (id, trash) = (location.id, location.name == nil) }
            }
        }

        func run() async throws {
            let spec = try target.imageOrSnapshotSpec
            guard snapId == nil || spec.snapshot == nil else {
                throw CommandError(errno: EINVAL, "the snapshot is named twice: give [pool/]image@snap or --snap-id")
            }
            try await clientOptions.images(in: spec.place) { images in
                let info = try await images.info(spec.image)
                var id = snapId.map { SnapID($0) }
                if let name = spec.snapshot { id = try images.find(name, info).id }
                if let id, !info.header.snapshots.contains(where: { $0.id == id }) {
                    throw CommandError(errno: ENOENT, "image '\(spec)' has no snapshot with the number \(id)")
                }
                let found = try await images.locations(ofChildrenOf: info, at: id, areAll: descendants)
                let rows = found.filter { all || $0.name != nil }.map { Row($0, isLong: all) }
                clientOptions.output.show(rows, as: XMLNames("children", "child")) { rows in
                    rows.map { row in
                        let location = row.poolNamespace.isEmpty ? "\(row.pool)" : "\(row.pool)/\(row.poolNamespace)"
                        return "\(location)/\(row.image)" + (row.trash == true ? " (trash \(row.id ?? ""))" : "") + "\n"
                    }.joined()
                }
            }
        }
    }

    struct Flatten: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "flatten", abstract: "Give a clone all its data, so that it needs no parent.")
        @OptionGroup var target: ImageOptionsGroup
        @OptionGroup var progress: ProgressOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let spec = try target.imageSpec
            try await clientOptions.rbd { cluster in
                try await progress.run("Image flatten") {
                    try await cluster.images(in: spec.place).flatten(spec.image, progress: $0)
                }
            }
        }
    }
}

extension Cluster {
    /// Whether the setting `ceph_clients` is on. False if this client's key lacks permission to read settings.
    fileprivate func admitsCephClients() async throws(RADOSError) -> Bool {
        let reply = try await command(
            ["config", "get"], arguments: ["who": "osd", "key": DaemonOption.cephClients.name])
        return reply.errno == 0 && String(reply.output).contains("true")
    }
}
