import Storage
import Wire

extension ObjectStore {
    /// Reads up to `length` bytes of the object from `offset`: fewer at its end, zeros for holes. The completion
    /// carries `token`, and may be available at once. Every block is verified against its checksum.
    public func read(_ object: ObjectID, offset: UInt64, length: Int, token: UInt64) {
        begin(ReadOperation(object: object, offset: offset, length: length, token: token))
    }

    /// Like `read`, but completes with the checksum (u32) of each block instead of its data. The last block counts with the
    /// zeros after the object's end. Blocks that the object shares with the version `verified` are not read again.
    public func verify(_ object: ObjectID, offset: UInt64, length: Int, after verified: ObjectID, token: UInt64) {
        let read = ReadOperation(object: object, offset: offset, length: length, token: token)
        read.verifiedVersion = verified
        begin(read)
    }

    @inline(__always)
    private func begin(_ read: ReadOperation) {
        if let stopReason {
            completions.append(.read(read.token, .failure(stopReason)))
            return
        }
        // Reads must not wait behind journal preparation, which makes slow disks take ten times as long to answer.
        journal.yieldToRead()
        secondsSinceRead = 0
        startRead(read)
    }

    func startRead(_ read: ReadOperation) {
        do throws(StoreError) {
            var found = try workingSet.prefetchIfMissing(read, nil)
            if found == nil, try startLoad(Load(.read(read))) { found = workingSet.find(read.object) }
            // Otherwise the load begins the read again.
            guard let object = found else { return }
            guard let record = object.record else {
                throw StoreError(.notFound, "object \(read.object) does not exist")
            }
            guard read.offset < record.size, read.length > 0 else {
                completions.append(.read(read.token, .success(.empty)))
                return
            }
            read.end = min(record.size, read.offset + UInt64(read.length))
            let verified = read.verifiedVersion.flatMap(workingSet.find)
            if try reader.start(read, of: object, after: verified, second: deviceTracker.seconds, &completions) {
                submitToDevice()
            }
        } catch {
            completions.append(.read(read.token, .failure(error)))
        }
    }

    func completeRead(_ number: UInt64, result: Int64) {
        if let retry = reader.completeDeviceRead(number, result: result, second: deviceTracker.seconds, &completions) {
            startRead(retry)
        }
    }

    /// Drops all copies that were read from a block, because it is overwritten or freed.
    func invalidateBlock(at finalBlock: UInt64) {
        reader.invalidate(finalBlock)
        workingSet.invalidate(finalBlock)
    }
}
