import Wire

/// The mapping of image offsets to objects. No other type computes it.
///
/// The image is divided into stripe units, which go round-robin to the `stripeCount` objects of an object set until
/// these are full. Then the next set follows. By default, a unit is a whole object, and the objects follow each other.
///
/// Within an object, the bytes are in image order. So an image range maps to one range in each object, and an image
/// prefix maps to a prefix of each object.
public struct ImageLayout: Hashable, Sendable {
    /// The base-2 logarithm of the object size.
    public let order: UInt8
    /// The base-2 logarithm of the stripe unit.
    private let unitOrder: UInt8
    /// The number of objects in a stripe.
    public let stripeCount: UInt64

    /// A layout without stripes.
    public init(order: UInt8 = ImageLimits.defaultOrder) { (self.order, unitOrder, stripeCount) = (order, order, 1) }

    /// Units of `stripeUnit` bytes over `stripeCount` objects. Throws EINVAL when that is not possible.
    public init(order: UInt8, stripeUnit: UInt64, stripeCount: UInt64) throws(RBDError) {
        guard ImageLimits.order.contains(order) else {
            throw .invalid("object size of 2^\(order) bytes is not possible: give a power of two from 4K to 32M")
        }
        guard stripeUnit >= ImageLimits.stripeUnit, stripeUnit <= 1 << UInt64(order),
            (1 << UInt64(order)) % stripeUnit == 0
        else {
            throw .invalid(
                "stripe unit of \(stripeUnit) bytes is not possible: give a power of two from 4K to the size of the objects, "
                    + "\(1 << UInt64(order))")
        }
        guard ImageLimits.stripeCount.contains(stripeCount) else {
            throw .invalid(
                "stripe count \(stripeCount) is not possible: give 1 to \(ImageLimits.stripeCount.upperBound)")
        }
        self.order = order
        unitOrder = UInt8(stripeUnit.trailingZeroBitCount)
        self.stripeCount = stripeCount
    }

    /// The object size in bytes.
    public var objectSize: UInt64 { 1 << UInt64(order) }
    /// The stripe unit in bytes.
    public var stripeUnit: UInt64 { 1 << UInt64(unitOrder) }
    /// False if the objects follow each other.
    public var isStriped: Bool { stripeCount > 1 }
    /// True if no stripes were requested.
    public var isStandard: Bool { stripeCount == 1 && unitOrder == order }
    /// RBD's feature bits of a plain image with this layout.
    var features: UInt64 { isStandard ? 0 : ImageFeature.striping.rawValue }
    /// The number of contiguous image bytes that one object set holds.
    public var setSize: UInt64 { stripeCount << UInt64(order) }

    private var stripeSize: UInt64 { stripeCount << UInt64(unitOrder) }

    /// The start of an object's set, and the object's position in the set. A client with access to the pool can create
    /// object numbers that no image reaches. These count as beyond the end of any image.
    private func objectSet(of object: UInt64) -> (base: UInt64, place: UInt64) {
        let (set, place) = object.quotientAndRemainder(dividingBy: stripeCount)
        let (base, isTooLarge) = set.multipliedReportingOverflow(by: setSize)
        return (isTooLarge ? 1 << 63 : min(base, 1 << 63), place)
    }

    /// The number of objects in a fully allocated image of this size.
    public func objectCount(_ size: UInt64) -> UInt64 {
        let whole = size / setSize * stripeCount
        let rest = size % setSize
        return whole + min(stripeCount, (rest + stripeUnit - 1) >> UInt64(unitOrder))
    }

    /// Converts an image offset to an object and an offset in it.
    package func locate(of position: UInt64) -> (object: UInt64, offset: UInt64) {
        guard isStriped else { return (position >> UInt64(order), position & (objectSize - 1)) }
        let (set, inSet) = position.quotientAndRemainder(dividingBy: setSize)
        let (stripe, inStripe) = inSet.quotientAndRemainder(dividingBy: stripeSize)
        return (
            set * stripeCount + inStripe >> UInt64(unitOrder),
            stripe << UInt64(unitOrder) + inStripe & (stripeUnit - 1)
        )
    }

    /// Converts an offset in an object to an image offset.
    package func position(of offset: UInt64, in object: UInt64) -> UInt64 {
        guard isStriped else { return object << UInt64(order) + offset }
        let (base, place) = objectSet(of: object)
        return base + (offset >> UInt64(unitOrder)) * stripeSize + place << UInt64(unitOrder) + offset
            & (stripeUnit - 1)
    }

    /// The length of the object's prefix that lies before the image offset `end`.
    package func bytes(of object: UInt64, before end: UInt64) -> UInt64 {
        guard isStriped else {
            let base = object << UInt64(order)
            return end > base ? min(end - base, objectSize) : 0
        }
        let (base, place) = objectSet(of: object)
        guard end > base else { return 0 }
        guard end - base < setSize else { return objectSize }
        let (stripe, rest) = (end - base).quotientAndRemainder(dividingBy: stripeSize)
        let before = place << UInt64(unitOrder)
        return stripe << UInt64(unitOrder) + (rest > before ? min(rest - before, stripeUnit) : 0)
    }

    /// The part of a range of the image that is in an object, in object offsets; may be empty.
    package func part(of range: Range<UInt64>, in object: UInt64) -> Range<UInt64> {
        bytes(of: object, before: range.lowerBound)..<bytes(of: object, before: range.upperBound)
    }

    /// The span of object numbers that a non-empty image range touches. In a striped image, some objects within the
    /// span might hold no part of the range.
    package func objects(of range: Range<UInt64>) -> ClosedRange<UInt64> {
        guard isStriped else { return range.lowerBound >> UInt64(order)...(range.upperBound - 1) >> UInt64(order) }
        let (first, last) = (locate(of: range.lowerBound).object, locate(of: range.upperBound - 1).object)
        let units = (range.upperBound - 1) >> UInt64(unitOrder) - range.lowerBound >> UInt64(unitOrder)
        if first <= last, last - first == units { return first...last }
        return first / stripeCount * stripeCount...(last / stripeCount + 1) * stripeCount - 1
    }

    /// The image offset at which the contiguous run that contains `position` ends.
    func end(ofRunAt position: UInt64) -> UInt64 {
        let order = UInt64(isStriped ? unitOrder : self.order)
        return (position >> order + 1) << order
    }

    /// Splits a range of the image into pieces that are each contiguous in one object.
    func contiguousRanges(of range: Range<UInt64>) -> [Range<UInt64>] {
        var runs: [Range<UInt64>] = []
        var start = range.lowerBound
        while start < range.upperBound {
            let end = min(end(ofRunAt: start), range.upperBound)
            runs.append(start..<end)
            start = end
        }
        return runs
    }

    /// The ranges of the image that are in a range of an object, in order.
    package func ranges(of part: Range<UInt64>, in object: UInt64) -> [Range<UInt64>] {
        var ranges: [Range<UInt64>] = []
        var start = part.lowerBound
        while start < part.upperBound {
            let end =
                isStriped
                ? min((start >> UInt64(unitOrder) + 1) << UInt64(unitOrder), part.upperBound) : part.upperBound
            let position = position(of: start, in: object)
            ranges.append(position..<position + (end - start))
            start = end
        }
        return ranges
    }

    /// The smallest object range that covers these image ranges, which must be in order and lie in one object.
    func span(of ranges: [Range<UInt64>]) -> Range<UInt64> {
        guard let first = ranges.first, let last = ranges.last else { preconditionFailure("nothing is asked for") }
        return locate(of: first.lowerBound).offset..<locate(of: last.upperBound - 1).offset + 1
    }

    /// Splits ranges of the image by object. The parts of one object are together and in order.
    func splitByObject(_ ranges: [Range<UInt64>]) -> [(object: UInt64, range: Range<UInt64>)] {
        let parts = ranges.flatMap(contiguousRanges).map { (object: locate(of: $0.lowerBound).object, range: $0) }
        guard isStriped else { return parts }
        return parts.sorted { ($0.object, $0.range.lowerBound) < ($1.object, $1.range.lowerBound) }
    }
}

/// The requested layout of a new image. Unspecified values come from a model layout.
public struct LayoutRequest: Hashable, Sendable {
    /// The base-2 logarithm of the object size.
    public var order: UInt8?
    /// The stripe unit in bytes.
    public var stripeUnit: UInt64?
    /// The number of objects in a stripe.
    public var stripeCount: UInt64?
    /// A separate data pool.
    public var dataPool: Name?
    /// See `ImageOptions`.
    public var features: Set<ImageFeature>?
    public var isShared = false

    /// By default, nothing is requested.
    public init(order: UInt8? = nil, stripeUnit: UInt64? = nil, stripeCount: UInt64? = nil) {
        (self.order, self.stripeUnit, self.stripeCount) = (order, stripeUnit, stripeCount)
    }

    /// The requested layout, with the rest from `model`. Throws EINVAL when that is not possible.
    public func options(like model: ImageLayout = ImageLayout()) throws(RBDError) -> ImageOptions {
        var options = ImageOptions(layout: try layout(like: model), dataPool: dataPool)
        (options.features, options.isShared) = (features, isShared)
        return options
    }

    private func layout(like model: ImageLayout) throws(RBDError) -> ImageLayout {
        let order = order ?? model.order
        guard stripeUnit != nil || stripeCount != nil else {
            guard !model.isStandard else { return ImageLayout(order: order) }
            return try ImageLayout(order: order, stripeUnit: model.stripeUnit, stripeCount: model.stripeCount)
        }
        guard (stripeUnit != nil || stripeCount == 1) && (stripeCount != nil || stripeUnit == 1 << UInt64(order)) else {
            throw .invalid("images are striped by a unit and a count: give both --stripe-unit and --stripe-count")
        }
        return try ImageLayout(
            order: order, stripeUnit: stripeUnit ?? 1 << UInt64(order), stripeCount: stripeCount ?? 1)
    }

    /// The layout that an export describes, with another object size if `order` requests one. An impossible combination
    /// becomes a layout without stripes, because an export has its bytes in the order of the image.
    public func model(order asked: UInt8?) -> ImageLayout {
        let order = asked ?? order ?? ImageLimits.defaultOrder
        let striped = try? ImageLayout(
            order: order, stripeUnit: stripeUnit ?? 1 << UInt64(order), stripeCount: stripeCount ?? 1)
        guard let striped, striped.isStriped else { return ImageLayout(order: order) }
        return striped
    }
}
