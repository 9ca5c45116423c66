/// Prepares the journal's space for the first lap.
///
/// For a durable write to space that was only allocated, the file system has to update its own metadata. This takes a
/// third longer, and up to twice as long. So zeros are written to the journal's space before it is used: to the first
/// part when the store is created, to the rest ahead of the records. More is prepared in seconds with few writes, until
/// the next read. The superblock records the progress. If that value is too high, only performance suffers.
extension ObjectStore {
    /// Begins to prepare the next piece, if one is due.
    func zeroNextJournalPiece() {
        guard let piece = journal.nextPieceToPrepare(superblock) else { return }
        let zeros = BlockBuffer(count: piece.count, from: buffers)
        _ = zeros.bytes.initializeMemory(as: UInt8.self, repeating: 0)
        journal.beginZeroFill(piece, with: zeros)
        ownCounters.preparations += 1
        device.write(
            [UnsafeRawBufferPointer(zeros.bytes)], at: StoreLimits.journalStart + piece.lowerBound, durable: false,
            tag: IOTag(.prepare, 0))
    }
}
