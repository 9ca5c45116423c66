import KeyValueStore
import Storage
import Wire

/// Converts the store to format 6 while it serves; see `FormatConversion`.
extension ObjectStore {
    /// Lets the conversion begin or go on, or pauses it. Once it has begun, older programs refuse the store.
    public func allowConversion(_ isAllowed: Bool) { allocator.allowConversion(isAllowed) }

    /// How far the conversion has come.
    public var conversionState: ConversionState {
        guard superblock.version >= Superblock.layeredVersion else { return .notBegun }
        if allocator.conversion.isComplete, allocator.conversion.lastLSN <= journal.committedLSN { return .done }
        return .underway(
            percent: UInt8(
                min(99, UInt64(allocator.conversion.storedPages) * 100 / UInt64(max(1, allocator.pageCount)))))
    }

    /// Stores the next pages of the unit map, once the previous ones are committed.
    @inline(__always)
    func advanceConversion() {
        if !allocator.backlog.isEmpty { storeMapBacklog() }
        guard allocator.conversion.isAllowed, allocator.conversion.hasNewVersion, !allocator.conversion.isComplete,
            allocator.conversion.lastLSN <= journal.committedLSN
        else { return }
        takeConversionStep()
    }

    private func storeMapBacklog() {
        guard allocator.backlog.lastLSN <= journal.committedLSN else { return }
        logKeyChanges { batch, writer in allocator.storeBacklog(batch, &writer) }
        closeBatchIfFull()
    }

    private func takeConversionStep() {
        logKeyChanges { batch, writer in allocator.storePages(atMost: options.pagesPerConversionStep, batch, &writer) }
        closeBatchIfFull()
    }
}
