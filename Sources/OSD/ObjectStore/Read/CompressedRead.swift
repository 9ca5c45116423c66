/// The blocks that one read needs from compressed pieces. Their frames are fetched into a buffer of their own, and
/// decoded into the read's buffer.
final class CompressedRead {
    private struct Source {
        let piece: CompressedPiece
        /// The index that the unit's first block has in the read's buffer; negative if the read begins later.
        let origin: Int
        var wanted: UInt16
        /// The stored blocks that are needed, and the index of the first one in `stored`.
        var storedMask: UInt16 = 0
        var slot = 0
    }

    private var sources: [Source] = []
    private var stored: BlockBuffer?

    /// Adds a block of a unit, which belongs at `index` of the read's buffer. Blocks must be added in order.
    func add(_ block: Int, of piece: CompressedPiece, at index: Int) {
        for known in sources.indices.reversed() {
            guard sources[known].origin == index - block else { break }
            if sources[known].piece === piece { return sources[known].wanted |= 1 << UInt16(block) }
        }
        sources.append(Source(piece: piece, origin: index - block, wanted: 1 << UInt16(block)))
    }

    /// Copies the stored blocks that are in memory. Calls `read` for each range of adjacent other ones.
    func fetch(
        _ geometry: StoreGeometry, _ recent: RecentBlocks, _ buffers: BufferPool,
        read: (UnsafeMutableRawBufferPointer, UInt64) -> Void
    ) {
        let blockSize = StoreLimits.blockSize
        var total = 0
        for index in sources.indices {
            let mask = sources[index].piece.layout.storedMask(for: sources[index].wanted)
            (sources[index].storedMask, sources[index].slot) = (mask, total)
            total += mask.nonzeroBitCount
        }
        let buffer = BlockBuffer(count: total * blockSize, from: buffers)
        stored = buffer
        // The range that is not issued yet: its slots in the buffer, and its first block in the file.
        var start = 0, end = 0, first: UInt64 = 0
        func issue() {
            guard start < end else { return }
            read(UnsafeMutableRawBufferPointer(rebasing: buffer.bytes[start * blockSize..<end * blockSize]), first)
        }
        for source in sources {
            for number in BlockMask.indices(source.storedMask) {
                let address = geometry.storedBlock(number, of: source.piece)
                if let content = recent.newestContent(address) {
                    issue()
                    buffer.block(end).copyMemory(from: UnsafeRawBufferPointer(content.bytes))
                    start = end + 1
                } else if address != first + UInt64(end - start) {
                    issue()
                    (start, first) = (end, address)
                }
                end += 1
            }
        }
        issue()
    }

    /// Decodes the blocks into the read's buffer. Returns the index of the first one whose frame is damaged. `scratch`
    /// has space for a frame.
    func decode(into target: UnsafeMutableRawPointer, scratch: BlockBuffer) -> Int? {
        var damaged: Int?
        for source in sources {
            for frame in source.piece.layout.frames {
                let wanted = source.piece.layout.blockMask(of: frame) & source.wanted
                guard wanted != 0, !decode(wanted, in: frame, of: source, into: target, scratch) else { continue }
                damaged = min(damaged ?? .max, source.origin + wanted.trailingZeroBitCount)
            }
        }
        return damaged
    }

    private func decode(
        _ wanted: UInt16, in frame: Int, of source: Source, into target: UnsafeMutableRawPointer, _ scratch: BlockBuffer
    ) -> Bool {
        guard let stored else { preconditionFailure("frame \(frame) was not fetched") }
        let layout = source.piece.layout, blockSize = StoreLimits.blockSize
        let slot = source.slot + BlockMask.rank(of: layout.storedBlocks(of: frame).lowerBound, in: source.storedMask)
        let input = stored.base + slot * blockSize
        let first = wanted.trailingZeroBitCount, last = StoreLimits.blocksPerUnit - 1 - wanted.leadingZeroBitCount
        if wanted == layout.blockMask(of: frame), wanted.nonzeroBitCount == last - first + 1 {
            return layout.decode(frame, from: input, into: target + (source.origin + first) * blockSize)
        }
        let count = layout.position(of: last).index + 1
        guard layout.decode(frame, count: count, from: input, into: scratch.base) else { return false }
        for block in BlockMask.indices(wanted) {
            let plain = scratch.base + layout.position(of: block).index * blockSize
            (target + (source.origin + block) * blockSize).copyMemory(from: plain, byteCount: blockSize)
        }
        return true
    }
}
