import Protocol
import RADOS
import Synchronization
import Wire

/// The existing data objects of many images, found by listing their pools once. Without it, even an empty image would
/// need thousands of queries, one for each possible object.
public struct ObjectCensus: Sendable {
    /// The numbers of objects, by the prefix of their names.
    private var numbers: [String: [UInt64]] = [:]
    /// The pools that were listed, keyed like `ImageHeader.dataPool`, with the cost of another listing in single-object
    /// queries.
    fileprivate var costs: [PoolID?: UInt64] = [:]
    /// True if this includes objects that exist only at snapshots.
    fileprivate var hasAllVersions = false
    private var cost: UInt64 = 0

    fileprivate mutating func recordListingPage(_ names: [ObjectName]) {
        cost += 1 + UInt64(names.count) * DataObjects.listingCost / UInt64(OperationLimits.listing)
        for name in names {
            guard name.bytes.count > 17 else { continue }
            let prefix = Array(name.bytes.dropLast(17))
            guard let number = ImageNaming.number(of: name, prefix: prefix) else { continue }
            numbers[String(decoding: prefix, as: UTF8.self), default: []].append(number)
        }
    }

    fileprivate mutating func add(_ parts: [ObjectCensus], of pool: PoolID?) {
        for part in parts { numbers.merge(part.numbers) { $0 + $1 } }
        costs[pool] = parts.reduce(0) { $0 + $1.cost }
    }

    /// The objects that an image has now.
    fileprivate func objectNumbers(of header: ImageHeader) -> [UInt64] { numbers[header.objectPrefix] ?? [] }
}

extension DataObjects {
    /// Lists the objects of these images, if that is cheaper than querying each possible object.
    package func census(of infos: [ImageInfo]) async throws(RBDError) -> ObjectCensus {
        var census = ObjectCensus()
        census.hasAllVersions = await store.pool.level.supports(.snapshotListings)
        for (dataPool, infos) in Dictionary(grouping: infos, by: \.header.dataPool) {
            let data = DataObjects(try await store.usingDataPool(infos[0].header, infos[0].name))
            let queries = infos.reduce(UInt64(0)) { sum, info in
                let (sum, isTooLarge) = sum.addingReportingOverflow(maxObjectCount(of: info))
                return isTooLarge ? .max : sum
            }
            guard try await data.isListingWorthwhile(queries, ImageNaming.dataMark, infos[0].name) else { continue }
            let snap = census.hasAllVersions ? SnapID.none : .head
            census.add(try await data.census(infos[0].name, at: snap), of: dataPool)
        }
        return census
    }

    private func census(_ name: Name, at snap: SnapID) async throws(RBDError) -> [ObjectCensus] {
        let parts = try await parts(name)
        return try await parts.concurrentMap { part async throws(RBDError) -> ObjectCensus in
            var census = ObjectCensus()
            try await forEachListing(prefix: ImageNaming.dataMark, in: part, name, nil, .existing(at: snap)) {
                census.recordListingPage($0)
            }
            return census
        }
    }

    /// The objects that an image itself has at these moments, according to the census; nil if its pool was not listed.
    func occupiedObjectRanges(
        of info: ImageInfo, at snaps: [SnapID], by census: ObjectCensus
    ) async throws(RBDError) -> [Range<UInt64>]? {
        guard let cost = census.costs[info.header.dataPool] else { return nil }
        var numbers = census.objectNumbers(of: info.header)
        let older = snaps.filter { $0 != .head }
        // Objects that existed at a snapshot and do not exist any more.
        if !older.isEmpty, !census.hasAllVersions {
            let possible = maxObjectCount(of: info)
            guard UInt64(older.count) * cost < possible else { return possible > 0 ? [0..<possible] : [] }
            let data = DataObjects(try await store.usingDataPool(info.header, info.name))
            for snap in older { numbers += try await data.listObjectNumbers(of: info, .existing(at: snap)) }
        }
        return Self.contiguousRanges(of: numbers, below: maxObjectCount(of: info))
    }
}
