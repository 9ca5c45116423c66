import Storage
import Wire

/// Consecutive blocks of an object.
public struct BlockSpan: Hashable, Sendable, WireValue {
    public let first: UInt16
    public let count: UInt16

    public init(first: UInt16, count: UInt16) { (self.first, self.count) = (first, count) }

    /// The blocks that these bytes of an object touch.
    @inlinable
    public init(touching bytes: Range<UInt64>) {
        let end = min(bytes.upperBound, StorageLimits.objectSize), start = min(bytes.lowerBound, end)
        let size = PGLimits.blockSize, first = start / size
        self.init(first: UInt16(first), count: start == end ? 0 : UInt16((end + size - 1) / size - first))
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        self.init(first: try reader.readU16(), count: try reader.readU16())
    }

    public func encode(into writer: inout ByteWriter) {
        writer.writeU16(first)
        writer.writeU16(count)
    }

    public var bytes: Range<UInt64> {
        UInt64(first) * PGLimits.blockSize..<(UInt64(first) + UInt64(count)) * PGLimits.blockSize
    }
}
