import CommandSupport
import Glibc
import RBD
import Wire

/// The properties of a new image, as given to `rbd create`.
package struct NewImage: Sendable {
    package let size: ByteCount
    /// The new image's layout.
    package let options: ImageOptions
    /// The requested layout, for commands that take the rest from another image.
    let request: LayoutRequest

    /// Parses the options, whose values may have units. Throws for invalid ones, without contacting the cluster.
    package init(
        size: String, objectSize: String? = nil, order: UInt8? = nil, format: UInt8 = 2, features: [String] = [],
        stripeUnit: String? = nil, stripeCount: UInt64? = nil, dataPool: Name? = nil, isShared: Bool = false
    ) throws(CommandError) {
        guard format == 2 else {
            throw Self.invalidArgumentError("image format \(format) is not supported: give 2, or leave it out")
        }
        let features = features.isEmpty ? CephSettings.current.features : features
        let named = try Self.parseFeatures(named: features)
        self.size = try Self.size(size)
        if let order, !ImageLimits.order.contains(order) {
            throw CommandError(
                errno: EINVAL, "order \(order) is not possible: give 12 (objects of 4K) to 25 (32M)", isUsage: true)
        }
        let settings = CephSettings.current
        let model = try settings.layout
        do throws(RBDError) {
            var request = LayoutRequest()
            if let objectSize { request.order = try SizeText.parseObjectSize(objectSize) }
            if let order {
                guard objectSize == nil || order == request.order else {
                    throw RBDError(errno: EINVAL, "--order and --object-size conflict: give only one")
                }
                request.order = order
            }
            request.stripeUnit = try stripeUnit.map { text throws(RBDError) in
                try SizeText.parse(text, unit: 1, what: "stripe unit").rawValue
            }
            request.stripeCount = stripeCount
            (request.features, request.isShared) = (features.isEmpty ? nil : named, isShared)
            request.dataPool = dataPool ?? settings.dataPool
            (self.request, options) = (request, try request.options(like: model))
        } catch {
            throw CommandError(error)
        }
    }

    /// Parses an image size as `--size` takes it. The default unit is MiB.
    package static func size(_ text: String) throws(CommandError) -> ByteCount {
        do throws(RBDError) { return try SizeText.parseImageSize(text) } catch { throw CommandError(usage: error) }
    }

    /// Features that may be requested.
    private static let ignorable: [ImageFeature] = [
        .layering, .exclusiveLock, .objectMap, .fastDiff, .deepFlatten, .striping,
    ]

    /// Parses feature names, which may be separated by commas. Throws for a feature that users are not allowed to
    /// request.
    static func parseFeatures(named arguments: [String]) throws(CommandError) -> Set<ImageFeature> {
        let names = arguments.flatMap { $0.split(separator: ",") }
        for name in names where !ignorable.contains(where: { $0.name == name }) {
            guard name != ImageFeature.dataPool.name else {
                throw invalidArgumentError(
                    "image feature 'data-pool' comes with the option --data-pool POOL: leave it out")
            }
            let isKnown = ImageFeature.allCases.contains { $0.name == name }
            throw CommandError(
                errno: EINVAL,
                "image feature '\(name)' is not \(isKnown ? "supported" : "known"): leave it out, or give any of "
                    + ignorable.map(\.name).joined(separator: ", "), isUsage: !isKnown)
        }
        return Set(ignorable.filter { feature in names.contains { $0 == feature.name } })
    }

    private static func invalidArgumentError(_ text: String) -> CommandError { CommandError(errno: EINVAL, text) }
}
