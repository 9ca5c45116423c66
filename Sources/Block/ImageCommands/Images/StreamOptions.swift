import ArgumentParser
import CommandSupport
import Glibc
import RBD
import Wire

/// The formats in which an image is exported and imported, with the numbers that `rbd` uses.
enum ExportVersion: Int, CaseIterable, ExpressibleByArgument {
    /// The bytes of the image.
    case raw = 1
    /// The image with its snapshots.
    case complete = 2

    init?(argument: String) {
        guard let format = Int(argument).flatMap(ExportVersion.init) else { return nil }
        self = format
    }
}

/// The granularity at which zeros are stored as holes.
struct SparseOptions: ParsableArguments {
    @Option(help: "The size of blocks of zeros that take no space, with suffix K or M. Default: 4K.")
    var sparseSize: String?

    var grain: Int { get throws(CommandError) { try SparseSize.parse(sparseSize) } }
}

/// The layout of a new image whose contents come from elsewhere.
struct LayoutOptions: ParsableArguments {
    @Option(help: "The size of its objects, a power of two from 4K to 32M. Default: 4M, or as it was.")
    var objectSize: String?
    @Option(help: "The same as a power of two, from 12 to 25.") var order: UInt8?
    @Option(help: "Its format: 2 is the only one.") var imageFormat: UInt8 = 2
    @Option(
        name: [.customLong("image-feature"), .customLong("image-features")], help: "As for `create`.")
    var features: [String] = []
    @Option(
        help: """
            The stripe unit: how many bytes in a row are in the same object, from 4K to the size of an object, with \
            suffix K or M.
            """)
    var stripeUnit: String?
    @Option(help: "The stripe count: over how many objects the data is striped.") var stripeCount: UInt64?
    @Option(help: "Store its data in this pool, and only its metadata in its own.") var dataPool: Name?
    @Flag(help: "Let several clients write at once: leave out the feature exclusive-lock.") var imageShared = false
    @Flag(help: "For scripts written for Ceph: this is always the case.") var newFormat = false

    var layout: LayoutRequest {
        get throws(CommandError) {
            try NewImage(
                size: "1", objectSize: objectSize, order: order, format: imageFormat, features: features,
                stripeUnit: stripeUnit, stripeCount: stripeCount, dataPool: dataPool, isShared: imageShared
            ).request
        }
    }
}

extension SnapshotOptionsGroup {
    /// Returns the image or snapshot, and the positional argument that follows it. If options select the image, the
    /// first positional argument is returned.
    func specAndArgument(_ second: String?) throws(CommandError) -> (ImageSpec, String?) {
        let isNamed = location.image != nil && second == nil
        let found = try ImageSpec(
            spec: isNamed ? nil : spec, pool: location.pool, namespace: location.namespace, image: location.image,
            snapshot: snap
        )
        return (found, isNamed ? spec : second)
    }
}

/// A file that is given as a positional argument or with `--path`.
enum FileArgument {
    static func positionalOrOption(_ argument: String?, _ option: String?) throws(CommandError) -> String? {
        guard argument == nil || option == nil else {
            throw CommandError(errno: EINVAL, "the file is named twice: give it once, or as --path")
        }
        return argument ?? option
    }

    static func requirePath(_ argument: String?, _ option: String?) throws(CommandError) -> String {
        guard let path = try positionalOrOption(argument, option), !path.isEmpty else {
            throw CommandError(errno: EINVAL, "no file is named: give one, or -")
        }
        return path
    }
}
