import Wire

/// An epoch, identified by its content: monitors that were set back to an older copy make other epochs with the same
/// numbers.
public struct KnownEpoch: Hashable, Sendable {
    /// Its number.
    public var epoch: Epoch
    /// The checksum of its map.
    public var checksum: UInt32

    public init(epoch: Epoch, checksum: UInt32) {
        self.epoch = epoch
        self.checksum = checksum
    }

    /// The epoch of a map.
    public init(_ map: OSDMap) {
        // The map caches what it computes, which is of no use here.
        var map = map
        self.init(epoch: map.epoch, checksum: map.checksum())
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        epoch = Epoch(try reader.readU32())
        checksum = try reader.readU32()
    }

    public func encode(into writer: inout ByteWriter) {
        writer.writeU32(epoch.rawValue)
        writer.writeU32(checksum)
    }
}
