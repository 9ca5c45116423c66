import Storage
import Wire

/// A part of an object that is being sent to a member. The first part resets the member's copy, either to empty or to
/// the base version in the plan. The object counts as present only when the member has stored the last part.
public struct ObjectPart: Sendable {
    /// New content for a range of the object.
    public enum Piece: Equatable, Sendable {
        case data(offset: UInt64, Bytes)
        /// Zeros that take space, as in a thick image.
        case zeros(Range<UInt64>)
        case hole(Range<UInt64>)

        public var range: Range<UInt64> {
            switch self {
            case .data(let offset, let data): offset..<offset + UInt64(data.count)
            case .zeros(let range), .hole(let range): range
            }
        }

        /// The bytes that the receiver writes.
        public var written: Int { if case .hole = self { 0 } else { range.count } }
    }

    public var object: ObjectID
    public var version: Version
    public var isFirst = true
    public var isLast = true
    /// False: the object does not exist at this version, remove it.
    public var exists: Bool
    public var size: UInt64
    /// Only in a first part, and only with `ClusterFeature.deltaTransfers`.
    public var plan: PushPlan?
    /// Without `ClusterFeature.deltaTransfers`, at most one piece of data.
    public var pieces: [Piece] = []
    public var attributes: [Attribute] = []
    public var omap: [KeyValue] = []

    public init(object: ObjectID, version: Version, exists: Bool, size: UInt64) {
        (self.object, self.version, self.exists, self.size) = (object, version, exists, size)
    }
}

extension ObjectPart {
    /// True if the part uses the encoding that every format level can read.
    var isPlain: Bool {
        guard plan == nil, pieces.count <= 1 else { return false }
        return switch pieces.first {
        case nil, .data?: true
        case .zeros?, .hole?: false
        }
    }

    init(from reader: inout ByteReader, isPlain: Bool) throws(WireError) {
        (object, version) = (try ObjectID(from: &reader), try Version(from: &reader))
        (isFirst, isLast, exists) = (try reader.readBool(), try reader.readBool(), try reader.readBool())
        size = try reader.readU64()
        try StorageLimits.check(offset: size, length: 0)
        if isPlain {
            pieces = [try Piece(dataFrom: &reader)].filter { !$0.range.isEmpty }
        } else {
            plan = try reader.readOptional { r throws(WireError) in try PushPlan(from: &r) }
            pieces = try reader.readArray(atMost: PGLimits.objectRanges) { r throws(WireError) in try Piece(from: &r) }
        }
        attributes = try reader.readArray(atMost: StorageLimits.operations) { r throws(WireError) in
            try Attribute(from: &r)
        }
        omap = try reader.readArray(atMost: PGLimits.partEntries) { r throws(WireError) in try KeyValue(from: &r) }
        guard pieces.allSatisfy({ $0.range.upperBound <= size }) else {
            throw WireError("part of \(object) beyond its size \(size)")
        }
        // Each piece is rounded up, because a store logs whole blocks.
        let logged = pieces.reduce(0) { $0 + max($1.written, Int(PGLimits.blockSize)) }
        guard logged <= 2 * PGLimits.partSize else { throw WireError("part of \(object) with \(logged) bytes") }
    }

    func encode(into writer: inout ByteWriter) {
        object.encode(into: &writer)
        version.encode(into: &writer)
        for flag in [isFirst, isLast, exists] { writer.writeBool(flag) }
        writer.writeU64(size)
        if isPlain {
            (pieces.first ?? .data(offset: 0, .empty)).encodeContent(into: &writer)
        } else {
            writer.writeOptional(plan) { $1.encode(into: &$0) }
            writer.writeArray(pieces) { w, piece in
                w.writeU8(piece.kind)
                piece.encodeContent(into: &w)
            }
        }
        writer.writeArray(attributes) { $1.encode(into: &$0) }
        writer.writeArray(omap) { $1.encode(into: &$0) }
    }
}

extension ObjectPart.Piece {
    fileprivate var kind: UInt8 {
        switch self {
        case .data: 1
        case .zeros: 2
        case .hole: 3
        }
    }

    fileprivate init(from reader: inout ByteReader) throws(WireError) {
        switch try reader.readU8() {
        case 1: try self.init(dataFrom: &reader)
        case 2: self = .zeros(try reader.readObjectRange())
        case 3: self = .hole(try reader.readObjectRange())
        case let other: throw WireError("unknown kind of piece \(other)")
        }
    }

    fileprivate init(dataFrom reader: inout ByteReader) throws(WireError) {
        let (offset, data) = (try reader.readU64(), try reader.readBytes(atMost: PGLimits.partSize))
        try StorageLimits.check(offset: offset, length: UInt64(data.count))
        self = .data(offset: offset, data)
    }

    fileprivate func encodeContent(into writer: inout ByteWriter) {
        switch self {
        case .data(let offset, let data):
            writer.writeU64(offset)
            writer.writeBytes(data)
        case .zeros(let range), .hole(let range): writer.writeObjectRange(range)
        }
    }
}
