extension Superblock {
    /// Reads the superblock. Throws when there is none.
    package static func read(from device: some BlockDevice) throws(StoreError) -> Superblock {
        let block = BlockBuffer(count: StoreLimits.blockSize)
        var best: Superblock?
        var failure: DeviceError?
        for offset in StoreLimits.superblockOffsets where offset + UInt64(StoreLimits.blockSize) <= device.size {
            do throws(DeviceError) {
                try device.readNow(into: block.bytes, at: offset)
            } catch {
                // The other superblock copy may be enough. If it is stale, the journal reveals that.
                failure = error
                continue
            }
            if let found = try Superblock(UnsafeRawBufferPointer(block.bytes)), found.generation > best?.generation ?? 0
            {
                best = found
            }
        }
        if best == nil, let failure { throw StoreError(.failed, "\(failure)") }
        guard let best else {
            throw StoreError(.foreign, "there is no store in the block file, or its format never finished")
        }
        guard device.size >= best.dataStart else {
            throw StoreError(
                .foreign, "the block file has \(device.size) bytes, less than its journal needs: truncated?")
        }
        return best
    }

    /// Prepares the journal and the first `growth` bytes for data, and then writes this superblock.
    func initialize(_ device: some BlockDevice, growth: UInt64) throws(StoreError) {
        do throws(DeviceError) {
            // Writes real zeros: for a write into a hole, the file system waits for its own journal, and it can fail
            // for lack of space.
            let zeros = BlockBuffer(count: 1 << 20)
            _ = zeros.bytes.initializeMemory(as: UInt8.self, repeating: 0)
            func zero(_ start: UInt64, _ end: UInt64) throws(DeviceError) {
                var at = start
                while at < end {
                    let count = Int(min(UInt64(zeros.count), end - at))
                    try device.writeNow(
                        UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(zeros.bytes)[0..<count]), at: at)
                    at += UInt64(count)
                }
            }
            try zero(0, StoreLimits.journalStart)
            try zero(StoreLimits.journalStart, StoreLimits.journalStart + prepared)
            let data = capacity == 0 ? growth : min(growth, capacity)
            try device.growNow(to: dataStart + data)
            try device.flushNow()
            let block = BlockBuffer(count: StoreLimits.blockSize)
            encode(into: block.bytes)
            try device.writeNow(UnsafeRawBufferPointer(block.bytes), at: offset)
            try device.flushNow()
        } catch {
            throw StoreError(error.isNoSpace ? .noSpace : .failed, "cannot format the store: \(error)")
        }
    }
}
