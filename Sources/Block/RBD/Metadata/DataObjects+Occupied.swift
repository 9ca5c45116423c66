import Protocol
import RADOS
import Wire

/// Finds the ranges of an image that can have data, in the cheaper of two ways. Querying one object costs the OSD one
/// lookup. A listing costs a hundredth of that per object, but reads all objects of a PG, including those of other
/// images.
extension DataObjects {
    /// For images with at most this many objects, a listing is never worthwhile.
    static let listingThreshold: UInt64 = 4096
    /// The cost of one full listing request, measured in single-object queries.
    static let listingCost: UInt64 = 128
    /// The cost of discarding an absent object, which all replicas log, in single-object queries.
    static let discardCost: UInt64 = 8

    /// The ranges of an image that have objects, now or at one of `snaps`, in order.
    package func occupied(
        _ info: ImageInfo, at snaps: [SnapID] = [.head]
    ) async throws(RBDError) -> [Range<UInt64>] {
        let (layout, size) = (info.header.layout, largestSize(of: info))
        var ranges: [Range<UInt64>] = []
        // The objects of a stripe set belong to one contiguous range of the image, which begins with the first of them.
        for objects in try await occupiedObjectRanges(of: info, at: snaps, ownOnly: false) {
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
        guard count > Self.listingThreshold else { return whole }
        // This also applies if only a snapshot still shows a parent.
        if !ownOnly, !header.parents.isEmpty { return whole }
        let data = DataObjects(try await store.usingDataPool(header, info.name))
        let queries = count * UInt64(snaps.count)
        guard try await data.isListingWorthwhile(queries, header.objectPrefix + ".", info.name) else {
            return whole
        }
        var numbers: [UInt64] = []
        for snap in snaps { numbers += try await data.listObjectNumbers(of: info, at: snap) }
        return Self.contiguousRanges(of: numbers, below: count)
    }

    /// The numbers of the objects that an image has now; nil if discarding all possible ones is less work than listing them.
    package func objectsToDiscard(of info: ImageInfo) async throws(RBDError) -> [UInt64]? {
        guard let header = try await store.header(of: info.id, info.name) else { return nil }
        let data = DataObjects(try await store.usingDataPool(header, info.name))
        let queries = header.objectCount * Self.discardCost
        guard try await data.isListingWorthwhile(queries, header.objectPrefix + ".", info.name) else { return nil }
        return try await data.listObjectNumbers(of: info, at: .head)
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

    /// The numbers of the objects that an image has at a snapshot, or now.
    func listObjectNumbers(of info: ImageInfo, at snap: SnapID) async throws(RBDError) -> [UInt64] {
        let parts = try await parts(info.name)
        let (prefix, name) = (info.header.objectPrefix, info.name)
        return try await parts.concurrentMap { part async throws(RBDError) -> [UInt64] in
            let bytes = Array(prefix.utf8)
            var numbers: [UInt64] = []
            try await forEachListing(prefix: prefix + ".", in: part, name, at: snap) { names in
                numbers += names.compactMap { ImageNaming.number(of: $0, prefix: bytes) }
            }
            return numbers
        }.flatMap(\.self)
    }
}
