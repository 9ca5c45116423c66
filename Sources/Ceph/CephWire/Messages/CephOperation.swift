import Wire

/// One operation of a request, as it was sent. Most arguments are in a 28-byte union, whose layout depends on the
/// operation.
public struct CephOperation: Sendable {
    /// The operations that are understood here. The highest bits encode the access mode and type.
    public enum Code: UInt16, Sendable {
        case read = 0x1201
        case stat = 0x1202
        case sparseRead = 0x1205
        case notify = 0x1206
        case acknowledge = 0x1207
        case assertVersion = 0x1208
        case listWatchers = 0x1209
        case listSnaps = 0x120a
        case getOmapKeys = 0x1211
        case getOmapValues = 0x1212
        case getOmapHeader = 0x1213
        case getOmapValuesByKeys = 0x1214
        case compareOmap = 0x1219
        case compareExtent = 0x1220
        case getAttribute = 0x1301
        case getAttributes = 0x1302
        case compareAttribute = 0x1303
        case call = 0x1401
        case listObjects = 0x1505
        case write = 0x2201
        case writeFull = 0x2202
        case truncate = 0x2203
        case zero = 0x2204
        case remove = 0x2205
        case append = 0x2206
        case create = 0x220d
        case rollBack = 0x220e
        case watch = 0x220f
        case setOmapValues = 0x2215
        case setOmapHeader = 0x2216
        case clearOmap = 0x2217
        case removeOmapKeys = 0x2218
        case copyFrom = 0x221a
        case copyFromWithTruncation = 0x222d
        case setAllocationHint = 0x2223
        case writeSame = 0x2226
        case removeOmapRange = 0x222c
        case setAttribute = 0x2301
        case removeAttribute = 0x2304
    }

    /// Bits of `flags`.
    public static let exclusive: UInt32 = 1
    public static let mayFail: UInt32 = 2

    /// See `Code`.
    public var code: UInt16
    public var flags: UInt32
    /// The 28-byte union as numbers of 8, 8, 8 and 4 bytes.
    public var values: (UInt64, UInt64, UInt64, UInt32)
    /// The input data.
    public var input: Bytes

    public init(
        _ code: Code, flags: UInt32 = 0, _ values: (UInt64, UInt64, UInt64, UInt32) = (0, 0, 0, 0),
        input: Bytes = .empty
    ) {
        (self.code, self.flags, self.values, self.input) = (code.rawValue, flags, values, input)
    }

    /// Reads the fields before the input's length.
    init(from reader: inout ByteReader) throws(WireError) {
        code = try reader.readU16()
        flags = try reader.readU32()
        values = (try reader.readU64(), try reader.readU64(), try reader.readU64(), try reader.readU32())
        input = .empty
    }

    /// Writes the operation as part of a reply, with `count` bytes of output.
    func encode(output count: Int, into writer: inout ByteWriter) {
        writer.writeU16(code)
        writer.writeU32(flags)
        writer.writeU64(values.0)
        writer.writeU64(values.1)
        writer.writeU64(values.2)
        writer.writeU32(values.3)
        writer.writeU32(UInt32(count))
    }

    // MARK: Arguments by operation

    /// For operations on an extent.
    public var offset: UInt64 { values.0 }
    public var length: UInt64 { values.1 }

    /// True if a file system's client says that the file was truncated before.
    public var hasTruncation: Bool { values.3 > 1 || values.3 == 1 && values.2 != .max }
    /// True for operations that change an object. For a class call, that depends on the method.
    public var changes: Bool { code & 0x2000 != 0 }

    /// For attribute operations: the lengths of the name and the value in the input, and the comparison.
    public var nameCount: Int { Int(UInt32(truncatingIfNeeded: values.0)) }
    public var valueCount: Int { Int(values.0 >> 32) }
    public var comparison: UInt8 { UInt8(truncatingIfNeeded: values.1) }
    public var comparesNumbers: Bool { values.1 >> 8 & 0xff == 2 }

    /// For calls: the lengths of the class name and the method name in the input.
    public var classCount: Int { Int(values.0 & 0xff) }
    public var methodCount: Int { Int(values.0 >> 8 & 0xff) }

    /// For copies.
    public var source: CephCopySource { get throws(WireError) { try CephCopySource(self) } }

    /// For watches.
    public var cookie: UInt64 { values.0 }
    public var watchAction: UInt8 { UInt8(truncatingIfNeeded: values.2) }
    public var watchSeconds: UInt32 { UInt32(values.2 >> 40) | (values.3 & 0xff) << 24 }

    /// The values of `watchAction`.
    public enum WatchAction: UInt8, Sendable {
        case end = 0
        case beginLegacy = 1
        case begin = 3
        case renew = 5
        case ping = 7
    }
}

/// The object that an operation copies.
public struct CephCopySource: Sendable {
    public let pool: PoolID
    public let namespace: Bytes
    public let name: Bytes
    public let snap: SnapID
    /// The version counter that the source must have; 0 for any.
    public let version: UInt64
    /// False if the source has a locator key, or the operation has a cache tier or file system flag.
    public let isPlain: Bool

    /// Flags that only say which caches to use, and how to order the read.
    private static let hintFlags: UInt64 = 2 | 4 | 16

    fileprivate init(_ operation: CephOperation) throws(WireError) {
        var reader = ByteReader(operation.input)
        name = try reader.readBytes(atMost: CephLimits.maxNameBytes)
        let locator = try reader.versioned("place", supported: 6) { r, _ throws(WireError) in
            let pool = PoolID(try r.readI64())
            _ = try r.readI32()
            return (
                pool, try r.readBytes(atMost: CephLimits.maxNameBytes), try r.readBytes(atMost: CephLimits.maxNameBytes)
            )
        }
        (pool, namespace) = (locator.0, locator.2)
        (snap, version) = (SnapID(operation.values.0), operation.values.1)
        isPlain = locator.1.isEmpty && operation.values.2 & 0xff & ~Self.hintFlags == 0
    }
}
