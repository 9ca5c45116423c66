/// How much of the journal has been prepared (filled with zeros) during its first lap.
struct JournalPreparation {
    /// Everything before this offset is prepared, or about to be.
    private(set) var end: UInt64
    /// The piece that is being prepared.
    private(set) var inProgress: (start: UInt64, zeros: BlockBuffer)?
    /// How many more pieces may be prepared in this second because there are few writes.
    private var idlePieces = 0

    init(upTo end: UInt64) { self.end = end }

    /// The next piece to fill with zeros, if one is due.
    ///
    /// - Parameter head: where the next record goes.
    mutating func nextPiece(from head: UInt64, _ superblock: Superblock) -> Range<UInt64>? {
        let length = superblock.journalLength, last = superblock.ringLength
        guard inProgress == nil, end < last, idlePieces > 0 || end < head + length / 2 else { return nil }
        // Records may reach this offset in the meantime.
        let next = head + length / 8, unitSize = UInt64(StoreLimits.unitSize)
        let start = max(end, (next + unitSize - 1) / unitSize * unitSize)
        guard start < last else {
            end = last
            return nil
        }
        idlePieces -= idlePieces > 0 ? 1 : 0
        end = min(last, start + min(StoreLimits.preparationPieceBytes, length / 8))
        return start..<end
    }

    /// Zeros are being written from an offset on.
    mutating func beginPiece(at start: UInt64, _ zeros: BlockBuffer) { inProgress = (start, zeros) }

    mutating func endPiece() { inProgress = nil }

    /// Whether a record that ends at the offset would overlap the piece that is being prepared.
    func isInProgress(before end: UInt64) -> Bool { inProgress.map { end > $0.start } ?? false }

    /// Called every second: if there are few writes, more pieces may be prepared.
    mutating func allowIdlePieces(_ count: Int) { idlePieces = count }

    /// Stops idle preparation, because a read or write has arrived that would wait behind the zeros. Otherwise every
    /// second would count as quiet for a guest that writes little.
    mutating func stopIdlePreparation() { idlePieces = 0 }
}
