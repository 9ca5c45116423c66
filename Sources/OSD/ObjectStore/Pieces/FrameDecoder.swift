/// Decodes single blocks of compressed pieces. It keeps the last frame, because its other blocks are often next.
package final class FrameDecoder {
    private let geometry: StoreGeometry
    private lazy var stored = BlockBuffer(count: (FrameLayout.blocksPerFrame + 1) * StoreLimits.blockSize)
    private lazy var plain = BlockBuffer(count: FrameLayout.blocksPerFrame * StoreLimits.blockSize)
    private var last: (piece: CompressedPiece, frame: Int)?

    package init(geometry: StoreGeometry) { self.geometry = geometry }

    /// A block of the unit, valid until the next call; nil if its frame is missing or damaged. The caller must verify
    /// it. `fetch` copies a stored block, given its number in the file, and returns false if it cannot.
    package func decode<Failure: Error>(
        _ block: Int, of piece: CompressedPiece, fetch: (UInt64, UnsafeMutableRawBufferPointer) throws(Failure) -> Bool
    ) throws(Failure) -> UnsafeRawBufferPointer? {
        let (frame, index) = piece.layout.position(of: block)
        if last?.piece !== piece || last?.frame != frame {
            last = nil
            for (slot, number) in piece.layout.storedBlocks(of: frame).enumerated() {
                guard try fetch(geometry.storedBlock(number, of: piece), stored.block(slot)) else { return nil }
            }
            guard piece.layout.decode(frame, from: stored.base, into: plain.base) else { return nil }
            last = (piece, frame)
        }
        return UnsafeRawBufferPointer(plain.block(index))
    }
}
