import KeyValueStore

/// Which blocks of a unit hold data, and which of these do not verify.
struct UnitContent {
    var present: UInt16 = 0
    var damaged: UInt16 = 0
}

/// The source of a range clone, in its state before the operation.
struct CloneSource {
    var number: UInt64
    var size: UInt64
    var units: [UnitRecord?]

    func unit(_ index: Int) -> UnitRecord? { index < units.count ? units[index] : nil }

    /// Copies bytes of the source to `start` of `buffer`, and records which of its blocks get any.
    func copyRange(
        from: UInt64, count: Int, to start: Int, of buffer: BlockBuffer, _ content: inout UnitContent,
        _ workingSet: WorkingSet<some BlockDevice, some KeyValueStore>, _ buffers: BufferPool
    ) throws(StoreError) {
        let unitSize = UInt64(StoreLimits.unitSize), blockSize = StoreLimits.blockSize
        let piece = BlockBuffer(count: StoreLimits.unitSize, from: buffers)
        var at = from
        while at < from + UInt64(count) {
            let index = Int(at / unitSize)
            let stop = min(from + UInt64(count), UInt64(index + 1) * unitSize)
            let within = Int(at % unitSize)
            let target = start + Int(at - from)
            if let unit = self.unit(index) {
                let wanted = unit.present & BlockMask.touched(by: within, within + Int(stop - at))
                let damaged = try workingSet.copy(wanted, of: unit, owner: number, index, into: piece)
                for block in 0..<StoreLimits.blocksPerUnit where wanted & (1 << UInt16(block)) != 0 {
                    let first = max(within, block * blockSize)
                    let end = min(within + Int(stop - at), (block + 1) * blockSize)
                    let targetOffset = target + (first - within)
                    (buffer.base + targetOffset).copyMemory(from: piece.base + first, byteCount: end - first)
                    let touched = BlockMask.touched(by: targetOffset, targetOffset + end - first)
                    content.present |= touched
                    if damaged & (1 << UInt16(block)) != 0 { content.damaged |= touched }
                }
            }
            at = stop
        }
    }
}
