import Compression
import Wire

/// The frames of a compressed piece. Each frame holds the next four of the piece's blocks, and is compressed by itself,
/// so a short read decodes little. Frames follow each other without gaps. One that does not shrink is stored as it is.
///
/// | bytes | what |
/// |---|---|
/// | 1 | the algorithm |
/// | 2 | which blocks of the unit are in the piece |
/// | 6 each | per frame: the offset of its end (u16), and the CRC32C of its stored bytes |
package struct FrameLayout: Equatable, Sendable {
    static let blocksPerFrame = 4
    /// A piece is smaller than a unit.
    static let maxStoredBlocks = StoreLimits.blocksPerUnit - 1

    fileprivate var checksums = SIMD4<UInt32>.zero
    fileprivate var ends = SIMD4<UInt16>.zero
    let blocks: UInt16
    let algorithm: CompressionAlgorithm

    fileprivate init(blocks: UInt16, algorithm: CompressionAlgorithm) {
        (self.blocks, self.algorithm) = (blocks, algorithm)
    }

    var frames: Range<Int> { 0..<(blocks.nonzeroBitCount + Self.blocksPerFrame - 1) / Self.blocksPerFrame }

    /// The blocks that the piece takes on the device.
    var storedBlocks: Int { storedBlocks(of: frames.upperBound - 1).upperBound }

    /// The frame that has a block of the unit, and the block's index in it.
    func position(of block: Int) -> (frame: Int, index: Int) {
        let rank = BlockMask.rank(of: block, in: blocks)
        return (rank / Self.blocksPerFrame, rank % Self.blocksPerFrame)
    }

    /// The mask of the unit's blocks that are in a frame.
    func blockMask(of frame: Int) -> UInt16 {
        var rest = blocks
        for _ in 0..<frame * Self.blocksPerFrame { rest &= rest &- 1 }
        var later = rest
        for _ in 0..<Self.blocksPerFrame { later &= later &- 1 }
        return rest & ~later
    }

    /// The stored blocks that a frame touches.
    func storedBlocks(of frame: Int) -> Range<Int> {
        let bytes = storedBytes(of: frame), blockSize = StoreLimits.blockSize
        return bytes.lowerBound / blockSize..<(bytes.upperBound + blockSize - 1) / blockSize
    }

    /// The mask of the stored blocks that are needed to decode these blocks of the unit.
    func storedMask(for wanted: UInt16) -> UInt16 {
        var mask: UInt16 = 0
        for frame in frames where blockMask(of: frame) & wanted != 0 {
            let bytes = storedBytes(of: frame)
            mask |= BlockMask.touched(by: bytes.lowerBound, bytes.upperBound)
        }
        return mask
    }

    private func storedBytes(of frame: Int) -> Range<Int> { (frame == 0 ? 0 : Int(ends[frame - 1]))..<Int(ends[frame]) }

    fileprivate func plainLength(of frame: Int) -> Int {
        min(Self.blocksPerFrame, blocks.nonzeroBitCount - frame * Self.blocksPerFrame) * StoreLimits.blockSize
    }

    /// Verifies a frame, and only then decodes its first `count` blocks. False if it is damaged. `stored` has the
    /// blocks that the frame touches, and `target` has space for the whole frame.
    func decode(
        _ frame: Int, count: Int = blocksPerFrame, from stored: UnsafeRawPointer, into target: UnsafeMutableRawPointer
    ) -> Bool {
        let bytes = storedBytes(of: frame)
        let input = UnsafeRawBufferPointer(start: stored + bytes.lowerBound % StoreLimits.blockSize, count: bytes.count)
        guard Checksum.crc32c(input) == checksums[frame] else { return false }
        let output = UnsafeMutableRawBufferPointer(start: target, count: plainLength(of: frame))
        guard input.count < output.count else {
            output.copyMemory(from: input)
            return true
        }
        let needed = count * StoreLimits.blockSize
        guard needed < output.count else { return algorithm.decompress(input, into: output) }
        return algorithm.decompress(input, into: output, needed: needed)
    }

    func encode(into writer: inout ByteWriter) {
        writer.writeU8(algorithm.rawValue)
        writer.writeU16(blocks)
        for frame in frames {
            writer.writeU16(ends[frame])
            writer.writeU32(checksums[frame])
        }
    }

    init(from reader: inout ByteReader) throws(WireError) {
        let number = try reader.readU8(), blocks = try reader.readU16()
        guard let algorithm = CompressionAlgorithm(rawValue: number), blocks != 0 else {
            throw WireError("a piece of \(blocks.nonzeroBitCount) blocks with compression algorithm \(number)")
        }
        self.init(blocks: blocks, algorithm: algorithm)
        var start = 0
        for frame in frames {
            ends[frame] = try reader.readU16()
            checksums[frame] = try reader.readU32()
            let length = Int(ends[frame]) - start
            guard length > 0, length <= plainLength(of: frame) else { throw WireError("a frame of \(length) bytes") }
            start += length
        }
    }
}

/// The content of a compressed piece that is not stored yet. Any thread may compute it.
struct CompressedBlocks: Sendable {
    let layout: FrameLayout
    /// The frames, padded with zeros to whole blocks.
    let bytes: [UInt8]
    /// The checksums of the plain blocks in order, without a seed.
    let checksums: [UInt32]

    /// Compresses the blocks of the mask, which follow each other in `plain`. Nil if they need more than `maxBlocks`.
    init?(
        _ plain: UnsafeRawBufferPointer, blocks: UInt16, algorithm: CompressionAlgorithm, maxBlocks: Int,
        beforeFrame: () -> Void = {}
    ) {
        let blockSize = StoreLimits.blockSize
        precondition(blocks != 0 && plain.count == blocks.nonzeroBitCount * blockSize, "\(plain.count) plain bytes")
        var layout = FrameLayout(blocks: blocks, algorithm: algorithm), bytes: [UInt8] = []
        bytes.reserveCapacity(plain.count)
        for frame in layout.frames {
            beforeFrame()
            let input = plain[(frame * FrameLayout.blocksPerFrame * blockSize)...].prefix(layout.plainLength(of: frame))
            layout.checksums[frame] = Self.appendFrame(UnsafeRawBufferPointer(rebasing: input), algorithm, to: &bytes)
            guard bytes.count <= min(maxBlocks, FrameLayout.maxStoredBlocks) * blockSize else { return nil }
            layout.ends[frame] = UInt16(bytes.count)
        }
        bytes += repeatElement(0, count: layout.storedBlocks * blockSize - bytes.count)
        (self.layout, self.bytes) = (layout, bytes)
        checksums = stride(from: 0, to: plain.count, by: blockSize).map {
            Checksum.crc32c(UnsafeRawBufferPointer(rebasing: plain[$0..<$0 + blockSize]))
        }
    }

    /// Returns the checksum of the appended bytes. The frame is decoded once as a test, because a fault of the library
    /// would destroy all copies of the data alike.
    private static func appendFrame(
        _ plain: UnsafeRawBufferPointer, _ algorithm: CompressionAlgorithm, to bytes: inout [UInt8]
    ) -> UInt32 {
        withUnsafeTemporaryAllocation(byteCount: 2 * plain.count, alignment: 16) { memory in
            let output = UnsafeMutableRawBufferPointer(rebasing: memory.prefix(plain.count - 1))
            let decoded = UnsafeMutableRawBufferPointer(rebasing: memory.suffix(plain.count))
            var stored = plain
            if let count = algorithm.compress(plain, into: output, level: algorithm.levelForFrames) {
                let frame = UnsafeRawBufferPointer(rebasing: output[..<count])
                if algorithm.decompress(frame, into: decoded),
                    Checksum.crc32c(UnsafeRawBufferPointer(decoded)) == Checksum.crc32c(plain)
                {
                    stored = frame
                }
            }
            bytes += stored
            return Checksum.crc32c(stored)
        }
    }
}

extension CompressionAlgorithm {
    /// At these levels, frames take about as much space as whole units would at the fastest level.
    fileprivate var levelForFrames: Int {
        switch self {
        case .lz4: 5
        case .zstd: 6
        }
    }
}
