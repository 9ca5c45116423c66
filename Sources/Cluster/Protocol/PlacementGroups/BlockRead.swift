import Storage
import Wire

/// A primary's request for blocks of another OSD's copy.
public struct BlockRead: Hashable, Sendable, WireRecord {
    /// The answer has the same number.
    package let serial: UInt32
    package let object: ObjectID
    /// The version that the copy must have.
    package let version: Version
    package let blocks: BlockSpan

    package init(serial: UInt32, object: ObjectID, version: Version, blocks: BlockSpan) {
        (self.serial, self.object, self.version, self.blocks) = (serial, object, version, blocks)
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        serial = try fields.next(\.serial)
        object = try fields.next(\.object)
        version = try fields.next(\.version)
        blocks = try fields.next(\.blocks)
        try fields.require(
            blocks.bytes.count <= ScrubLimits.readSize && blocks.bytes.upperBound <= StorageLimits.objectSize,
            "a read of blocks is out of range")
    }
}
