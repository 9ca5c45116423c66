import Wire

/// The steps from format 5 to 6. First both superblocks get the new version, so that older programs refuse the store.
/// From then on, units may have layers. Then the map of units is stored page by page, in order. Until its last page is
/// stored, startup reads all units' records, as in format 5.
///
/// The key `V` has the number of pages that are stored (u32), or `complete`.
///
/// The steps to formats 7 and 8 change only the superblocks. A store takes the first when it is asked to compress, and both
/// when it is asked to count its space.
package struct FormatConversion {
    private static let complete = UInt32.max

    /// The format version that both superblocks have reached.
    private(set) var version = Superblock.previousVersion
    /// The version to take once format 6 is complete.
    var wantedVersion = Superblock.layeredVersion
    private(set) var storedPages: UInt32 = 0
    /// Whether the store's owner allows the conversion to proceed.
    var isAllowed = false
    /// The LSN of the last conversion step.
    private(set) var lastLSN: UInt64 = 0

    /// A store in format 5.
    package init() {}

    /// A store in format 6 or later with this value of the key `V`.
    package init(version: UInt32, stored: Bytes?) throws(WireError) {
        self.version = version
        guard let stored else { return }
        var reader = ByteReader(stored)
        storedPages = try reader.readU32()
        try reader.expectEnd()
    }

    /// Whether units may have layers.
    var hasNewVersion: Bool { version >= Superblock.layeredVersion }

    package var isComplete: Bool { storedPages == Self.complete }

    /// Whether the store may use this format. A crash can undo the end of the conversion after the version was written.
    @inline(__always)
    func hasReached(_ format: UInt32) -> Bool { version >= format && isComplete }

    /// True if the stored unit map covers the extent. Otherwise only shared extents have a stored reference count.
    @inline(__always)
    package func isMapped(_ extent: UnitExtent) -> Bool { MapPage.number(of: extent) < storedPages }

    /// True while the superblocks still need the new version written.
    var isVersionWriteDue: Bool {
        hasNewVersion ? isComplete && version < wantedVersion : isAllowed
    }

    mutating func markWritten(version: UInt32) { self.version = version }

    /// The record with this LSN stores the pages before `end`, of `total`. Returns the new value of the key `V`.
    mutating func recordProgress(before end: UInt32, of total: UInt32, lsn: UInt64) -> Bytes {
        (storedPages, lastLSN) = (end < total ? end : Self.complete, lsn)
        return .encoding(capacity: 4) { [storedPages] in $0.writeU32(storedPages) }
    }
}
