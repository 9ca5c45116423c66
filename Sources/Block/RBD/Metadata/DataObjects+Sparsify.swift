import Protocol
import RADOS
import Storage
import Tasks
import Wire

extension DataObjects {
    /// Frees the space of stored zeros, in blocks of `grain` bytes.
    @discardableResult
    package func sparsify(
        _ name: Name, grain: Int = ImageLimits.sparseBlock, progress: Progress? = nil
    ) async throws(RBDError) -> UInt64 {
        let info = try await store.info(name, at: nil).0
        let objects = try await occupiedObjectRanges(of: info, ownOnly: true).flatMap { Array($0) }
        let prefix = Array(info.header.objectPrefix.utf8)
        let data = DataObjects(try await store.usingDataPool(info.header, name))
        return try await objects.concurrentMap(progress: { progress?(UInt64($0), UInt64(objects.count)) }) {
            number async throws(RBDError) -> UInt64 in
            try await data.sparsify(ImageNaming.dataObject(prefix: prefix, number: number), info, grain)
        }.reduce(0, +)
    }

    private func sparsify(_ object: ObjectName, _ info: ImageInfo, _ grain: Int) async throws(RBDError) -> UInt64 {
        var freed: UInt64 = 0
        for extent in try await readDataExtents(object, info, at: .head) {
            let length = UInt32(extent.upperBound - extent.lowerBound)
            let data: Bytes
            do {
                data =
                    try await store.pool.perform([.read(offset: extent.lowerBound, length: length)], on: object).first
                    ?? .empty
            } catch {
                // The object was removed in the meantime.
                if error.isAnswer, error.errno == Errno.noEntry { return freed }
                throw RBDError(error, store.displayName(info.name))
            }
            for (range, isZero) in data.zeroAndDataRanges(at: extent.lowerBound, of: grain)
            where isZero && range.count >= grain {
                let offset = extent.lowerBound + UInt64(range.lowerBound)
                let steps: [ObjectOperation] = [
                    .assertExists, .compareExtent(offset: offset, data: data[range]),
                    .zero(offset: offset, length: UInt64(range.count)),
                ]
                do {
                    try await store.pool.perform(steps, on: object, in: SnapshotScope(context: info.header.context))
                    freed += UInt64(range.count)
                } catch {
                    // Something was written there, or the object was removed.
                    guard error.isAnswer, error.errno >= OperationLimits.mismatch || error.errno == Errno.noEntry else {
                        throw RBDError(error, store.displayName(info.name))
                    }
                }
            }
        }
        return freed
    }
}
