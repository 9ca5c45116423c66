import Wire

/// The entity type of a process.
public enum CephService: UInt8, Sendable {
    case monitor = 1
    case metadata = 2
    case osd = 4
    case client = 8
    case manager = 16
}

/// An entity name with a numeric ID: `client.4123`. A client's number is its global ID.
public struct CephEntity: Hashable, Sendable, CustomStringConvertible {
    /// See `CephService`.
    public var kind: UInt8
    public var number: Int64

    public init(_ service: CephService, _ number: Int64) { (kind, self.number) = (service.rawValue, number) }

    public init(from reader: inout ByteReader) throws(WireError) {
        (kind, number) = (try reader.readU8(), try reader.readI64())
    }

    public func encode(into writer: inout ByteWriter) {
        writer.writeU8(kind)
        writer.writeI64(number)
    }

    public var description: String {
        let name =
            switch CephService(rawValue: kind) {
            case .monitor: "mon"
            case .metadata: "mds"
            case .osd: "osd"
            case .client: "client"
            case .manager: "mgr"
            case nil: "unknown"
            }
        return "\(name).\(number)"
    }
}

/// Ceph's feature bits.
public enum CephFeatures {
    /// All features of release 16. With fewer, clients would use older encodings.
    public static let all: UInt64 = 0x3f01_cfb9_fffd_ffff
}
