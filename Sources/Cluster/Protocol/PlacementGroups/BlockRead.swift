import Storage
import Wire

/// A primary's request for blocks of another OSD's copy.
public struct BlockRead: Hashable, Sendable {
    /// The answer has the same number.
    package let serial: UInt32
    package let object: ObjectID
    /// The version that the copy must have.
    package let version: Version
    package let blocks: BlockSpan

    package init(serial: UInt32, object: ObjectID, version: Version, blocks: BlockSpan) {
        (self.serial, self.object, self.version, self.blocks) = (serial, object, version, blocks)
    }

    init(from reader: inout ByteReader) throws(WireError) {
        self.init(
            serial: try reader.readU32(), object: try ObjectID(from: &reader), version: try Version(from: &reader),
            blocks: try BlockSpan(from: &reader))
        guard blocks.bytes.count <= ScrubLimits.readSize, blocks.bytes.upperBound <= StorageLimits.objectSize else {
            throw WireError("a read of blocks is out of range")
        }
    }

    func encode(into writer: inout ByteWriter) {
        writer.writeU32(serial)
        object.encode(into: &writer)
        version.encode(into: &writer)
        blocks.encode(into: &writer)
    }
}
