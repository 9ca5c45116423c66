import Wire

/// An epoch, identified by its content: monitors that were restored from an older copy reuse epoch numbers for
/// different maps.
public struct KnownEpoch: Hashable, Sendable, WireRecord {
    /// The epoch's number.
    public var epoch: Epoch
    /// The checksum of the epoch's map.
    public var checksum: UInt32

    public init(epoch: Epoch, checksum: UInt32) {
        self.epoch = epoch
        self.checksum = checksum
    }

    /// The epoch of a map.
    public init(_ map: OSDMap) {
        // Computing the checksum updates the map's cache, so use a throwaway copy.
        var map = map
        self.init(epoch: map.epoch, checksum: map.checksum())
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        epoch = try fields.next(\.epoch)
        checksum = try fields.next(\.checksum)
    }
}
