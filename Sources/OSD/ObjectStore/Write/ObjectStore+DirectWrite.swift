/// Adjacent units that a transaction has filled but not yet submitted to the device. They are combined into one write,
/// because each durable write costs a flush. This matters for shards, whose chunks arrive as separate operations.
struct DirectWrite {
    /// The batch keeps their buffers.
    fileprivate var parts: [UnsafeRawBufferPointer] = []
    fileprivate var offset: UInt64 = 0
    fileprivate var count = 0

    var isEmpty: Bool { count == 0 }
}

extension ObjectStore {
    /// Writes whole units, at the latest when their transaction has been applied.
    func writeDirectly(_ buffer: BlockBuffer, at offset: UInt64, _ batch: Batch) {
        let isAdjacent = directWrite.offset + UInt64(directWrite.count) == offset
        if !directWrite.isEmpty, !isAdjacent || directWrite.count + buffer.count > StoreLimits.largestDirectWrite {
            beginDirectWrite(batch)
        }
        if directWrite.isEmpty { directWrite.offset = offset }
        directWrite.parts.append(UnsafeRawBufferPointer(buffer.bytes))
        directWrite.count += buffer.count
        batch.directBuffers.append(buffer)
        batch.directBytes += buffer.count
        ownCounters.directBytes += UInt64(buffer.count)
        if buffer.count >= StoreLimits.eagerDirectWriteBytes { beginDirectWrite(batch) }
    }

    func beginDirectWrite(_ batch: Batch) {
        batch.outstanding += 1
        device.write(directWrite.parts, at: directWrite.offset, durable: true, tag: IOTag(.direct, batch.lsn))
        if directWrite.count >= StoreLimits.eagerDirectWriteBytes { submitToDevice() }
        directWrite = DirectWrite()
    }
}
