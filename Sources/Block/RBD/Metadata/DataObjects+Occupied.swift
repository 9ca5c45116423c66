import Protocol
import RADOS
import Wire

/// Finds the ranges of an image that can have data or changes, in the cheaper of two ways. Querying one object costs the
/// OSD one lookup. A listing asks each PG. Without an index, it also reads the objects of other images.
extension DataObjects {
    /// For images with at most this many objects, a listing without an index is never worthwhile.
    static let listingThreshold: UInt64 = 4096
    /// The cost of one full listing request, measured in single-object queries.
    static let listingCost: UInt64 = 128
    /// The cost of asking the index of a PG, in single-object queries.
    static let indexCost: UInt64 = 2
    /// How many discards are expected at least, once many have found nothing.
    static let expectedDiscards: UInt64 = 1024
    /// The cost of discarding an absent object, which all replicas log, in single-object queries.
    static let discardCost: UInt64 = 8

    /// The ranges of an image that have objects, now or at one of `snaps`, in order.
    package func occupied(
        _ info: ImageInfo, at snaps: [SnapID] = [.head]
    ) async throws(RBDError) -> [Range<UInt64>] {
        ranges(of: try await occupiedObjectRanges(of: info, at: snaps, ownOnly: false), in: info)
    }

    /// The ranges that may differ between `base` and a later snapshot or the image itself, in order. Without a base,
    /// those that may have data.
    package func changed(
        _ info: ImageInfo, since base: ImageSnapshot?, until end: ImageSnapshot?
    ) async throws(RBDError) -> [Range<UInt64>] {
        guard let base else { return try await occupied(info, at: [end?.id ?? .head]) }
        var written = try await changedObjectRanges(of: info, since: base, until: end).map { ranges(of: $0, in: info) }
        if written == nil { written = try await occupied(info, at: [end?.id ?? .head, base.id]) }
        return Array(RangeSet(written ?? []).union(info.header.lostRanges(since: base.id)).ranges)
    }

    /// Nil if the index cannot tell, or is not worth asking.
    private func changedObjectRanges(
        of info: ImageInfo, since base: ImageSnapshot, until end: ImageSnapshot?
    ) async throws(RBDError) -> [Range<UInt64>]? {
        // Another parent or overlap changes the image without a write.
        let parent = if let end { end.parent } else { info.header.parent }
        let ids = (end.map { [$0.id] } ?? []) + [base.id]
        guard base.parent == parent, let snaps = SnapContext(sequence: ids[0], snaps: ids) else { return nil }
        let data = DataObjects(try await store.usingDataPool(info.header, info.name)), count = maxObjectCount(of: info)
        guard try await data.indexedListingCost(info.name).map({ $0 < count }) == true else { return nil }
        do throws(RBDError) {
            return Self.contiguousRanges(
                of: try await data.listObjectNumbers(of: info, .changed(since: snaps)), below: count)
        } catch {
            // The queries then name the snapshot that is gone.
            guard error.errno == Errno.stale else { throw error }
            return [0..<count]
        }
    }

    /// The cost of listing an image, in single-object queries; nil if the OSDs have no index.
    private func indexedListingCost(_ name: Name) async throws(RBDError) -> UInt64? {
        guard await store.pool.level.supports(.imageIndex) else { return nil }
        return UInt64(try await parts(name).count) * Self.indexCost
    }

    private func ranges(of objectRanges: [Range<UInt64>], in info: ImageInfo) -> [Range<UInt64>] {
        let (layout, size) = (info.header.layout, largestSize(of: info))
        var ranges: [Range<UInt64>] = []
        // The objects of a stripe set belong to one contiguous range of the image, which begins with the first of them.
        for objects in objectRanges {
            let (first, last) = (objects.lowerBound / layout.stripeCount, (objects.upperBound - 1) / layout.stripeCount)
            let range = first * layout.setSize..<min(size, (last + 1) * layout.setSize)
            if let before = ranges.last, before.upperBound >= range.lowerBound {
                ranges[ranges.count - 1] = before.lowerBound..<max(before.upperBound, range.upperBound)
            } else {
                ranges.append(range)
            }
        }
        return ranges
    }

    /// The largest size of the image, now or at any snapshot.
    private func largestSize(of info: ImageInfo) -> UInt64 {
        max(info.header.dataSize, info.header.snapshots.map(\.size).max() ?? ByteCount(0)).rawValue
    }

    /// The occupied ranges as object numbers. With `ownOnly`, only objects that the image has itself.
    func occupiedObjectRanges(
        of info: ImageInfo, at snaps: [SnapID] = [.head], ownOnly: Bool
    ) async throws(RBDError) -> [Range<UInt64>] {
        let header = info.header
        let count = maxObjectCount(of: info)
        let whole = count > 0 ? [0..<count] : []
        // This also applies if only a snapshot still shows a parent.
        if !ownOnly, !header.parents.isEmpty { return whole }
        let hasIndex = await store.pool.level.supports(.imageIndex)
        guard hasIndex || count > Self.listingThreshold else { return whole }
        let data = DataObjects(try await store.usingDataPool(header, info.name))
        // One listing of all versions serves any number of snapshots.
        let snaps = hasIndex && snaps.count > 2 ? [.none] : snaps
        guard try await data.isWorthListing(info, insteadOf: count * UInt64(snaps.count)) else { return whole }
        var numbers: [UInt64] = []
        for snap in snaps { numbers += try await data.listObjectNumbers(of: info, .existing(at: snap)) }
        return Self.contiguousRanges(of: numbers, below: count)
    }

    /// The numbers of the objects that an image has now; nil if the expected discards are less work than a listing.
    package func objectsToDiscard(of info: ImageInfo) async throws(RBDError) -> [UInt64]? {
        guard let header = try await store.header(of: info.id, info.name) else { return nil }
        let data = DataObjects(try await store.usingDataPool(header, info.name))
        // Small discards may come many times for each object.
        let queries = max(header.objectCount, Self.expectedDiscards) * Self.discardCost
        guard try await data.isWorthListing(info, insteadOf: queries) else { return nil }
        return try await data.listObjectNumbers(of: info, .existing(at: .head))
    }

    /// Whether listing the objects of an image is less work than this many queries.
    func isWorthListing(_ info: ImageInfo, insteadOf queries: UInt64) async throws(RBDError) -> Bool {
        if let cost = try await indexedListingCost(info.name) { return cost < queries }
        guard queries > Self.listingThreshold else { return false }
        return try await isListingWorthwhile(queries, info.header.objectPrefix + ".", info.name)
    }

    /// The maximum number of objects of an image, now or at any snapshot.
    func maxObjectCount(of info: ImageInfo) -> UInt64 { info.header.layout.objectCount(largestSize(of: info)) }

    static func contiguousRanges(of numbers: [UInt64], below count: UInt64) -> [Range<UInt64>] {
        var ranges: [Range<UInt64>] = []
        for number in numbers.sorted() where number < count {
            if let last = ranges.last, last.upperBound >= number {
                ranges[ranges.count - 1] = last.lowerBound..<number + 1
            } else {
                ranges.append(number..<number + 1)
            }
        }
        return ranges
    }

    /// Whether listing the pool is less work than this many queries. A first listing shows how much of the pool each
    /// listing covers.
    func isListingWorthwhile(_ queries: UInt64, _ prefix: String, _ name: Name) async throws(RBDError) -> Bool {
        let first: ObjectListing
        do { first = try await store.pool.list(from: ListingPosition(0), prefix: Bytes(prefix)) } catch {
            throw RBDError(error, store.displayName(name))
        }
        guard let next = first.next else { return true }
        return (1 << 32) / max(1, UInt64(next.reversedHash)) < queries / Self.listingCost
    }

    func listObjectNumbers(of info: ImageInfo, _ selection: Selection) async throws(RBDError) -> [UInt64] {
        let parts = try await parts(info.name)
        let (prefix, name) = (info.header.objectPrefix, info.name)
        return try await parts.concurrentMap { part async throws(RBDError) -> [UInt64] in
            let bytes = Array(prefix.utf8)
            var numbers: [UInt64] = []
            try await forEachListing(prefix: prefix + ".", in: part, name, nil, selection) { names in
                numbers += names.compactMap { ImageNaming.number(of: $0, prefix: bytes) }
            }
            return numbers
        }.flatMap(\.self)
    }
}
