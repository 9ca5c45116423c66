import ClusterMap
import Glibc
import Wire

/// A process's address in Ceph's protocol: a network address, and a nonce that distinguishes its instances.
public struct CephAddress: Hashable, Sendable, CustomStringConvertible {
    /// The address type. `first` is msgr1, and `second` is msgr2.
    public enum Kind: UInt32, Sendable {
        case none = 0
        case first = 1
        case second = 2
        /// Either protocol; used by blocklist entries.
        case any = 3
        /// A blocklisted address range, with its prefix length as the nonce.
        case range = 4
    }

    /// An IP address.
    public enum Host: Hashable, Sendable {
        case none
        case v4(UInt32)
        case v6(UInt64, UInt64)
    }

    public var kind: Kind
    public var host: Host
    public var port: UInt16
    public var nonce: UInt32

    public init(_ kind: Kind, _ host: Host, port: UInt16, nonce: UInt32) {
        (self.kind, self.host, self.port, self.nonce) = (kind, host, port, nonce)
    }

    /// No address.
    public static let blank = CephAddress(.none, .none, port: 0, nonce: 0)

    /// A daemon's msgr2 address; nil for a host name, which would have to be resolved.
    public init?(_ endpoint: Endpoint, nonce: UInt32 = 0) {
        guard let host = Host(endpoint.host) else { return nil }
        self.init(.second, host, port: endpoint.port, nonce: nonce)
    }

    /// Parses the format of `description`, with or without a port; nil for anything else.
    public init?(_ text: String, _ kind: Kind = .any) {
        guard let slash = text.lastIndex(of: "/"), let nonce = UInt32(text[text.index(after: slash)...]),
            let endpoint = Endpoint(String(text[..<slash]), defaultPort: 0), let host = Host(endpoint.host)
        else { return nil }
        self.init(kind, host, port: endpoint.port, nonce: nonce)
    }

    /// Parses an address as commands take it: `10.0.0.5`, `fd00::/64`, `v1:[fd00::5]:0/123`. A missing port or nonce is
    /// 0. Nil for anything else.
    public init?(typed text: String) {
        let word = ["v1:", "v2:", "any:", "cidr:"].first { text.hasPrefix($0) } ?? ""
        let parts = text.dropFirst(word.count).split(separator: "/", omittingEmptySubsequences: false).map(String.init)
        guard parts.count <= 2, let nonce = UInt32(parts.count == 2 ? parts[1] : "0") else { return nil }
        let endpoint = Endpoint(parts[0], defaultPort: 0) ?? Endpoint(host: parts[0], port: 0)
        guard let address = NumericAddress(endpoint.host) else { return nil }
        self.init(.any, Host(address), port: endpoint.port, nonce: nonce)
    }

    /// An entry of the blocklist.
    public init(_ blocked: BlockedAddress) {
        self.init(
            blocked.prefix == nil ? .any : .range, Host(blocked.address), port: 0, nonce: UInt32(blocked.prefix ?? 0))
    }

    /// As Ceph's programs print it: `10.0.0.5:0/123`.
    public var description: String {
        switch host {
        case .none: "-"
        case .v4: "\(host):\(port)/\(nonce)"
        case .v6: "[\(host)]:\(port)/\(nonce)"
        }
    }

    // MARK: Coding

    private static let (v4Family, v6Family) = (UInt16(AF_INET), UInt16(AF_INET6))

    /// Reads an address, in the current or the legacy encoding.
    public init(from reader: inout ByteReader) throws(WireError) {
        let marker = try reader.readU8()
        switch marker {
        case 0: self = try Self.readLegacy(from: &reader)
        case 1:
            self = try reader.versioned("address", supported: 1) { r, _ throws(WireError) in
                let kind = Kind(rawValue: try r.readU32()) ?? .none
                let nonce = try r.readU32()
                let address = try r.readBytes(atMost: 128)
                let (host, port) = try Self.decodeSocketAddress(in: address, familyIsSwapped: false)
                return CephAddress(kind, host, port: port, nonce: nonce)
            }
        default: throw WireError("an address begins with \(marker)")
        }
    }

    private static func readLegacy(from reader: inout ByteReader) throws(WireError) -> CephAddress {
        _ = try reader.readRaw(3)
        let nonce = try reader.readU32()
        let (host, port) = try decodeSocketAddress(in: try reader.readRaw(128), familyIsSwapped: true)
        return CephAddress(.first, host, port: port, nonce: nonce)
    }

    /// Decodes a `sockaddr`.
    private static func decodeSocketAddress(in bytes: Bytes, familyIsSwapped: Bool) throws(WireError) -> (Host, UInt16)
    {
        guard !bytes.isEmpty else { return (.none, 0) }
        var reader = ByteReader(bytes)
        let raw = try reader.readU16()
        let family = familyIsSwapped ? raw.byteSwapped : raw
        guard family == v4Family || family == v6Family else { return (.none, 0) }
        let port = try reader.readU16().byteSwapped
        if family == v4Family { return (.v4(try reader.readU32().byteSwapped), port) }
        _ = try reader.readU32()
        return (.v6(try reader.readU64().byteSwapped, try reader.readU64().byteSwapped), port)
    }

    public func encode(into writer: inout ByteWriter) {
        writer.writeU8(1)
        writer.versioned(1) { w in
            w.writeU32(kind.rawValue)
            w.writeU32(nonce)
            switch host {
            case .none: w.writeU32(0)
            case .v4(let address):
                w.writeU32(16)
                w.writeU16(Self.v4Family)
                w.writeU16(port.byteSwapped)
                w.writeU32(address.byteSwapped)
                w.writeU64(0)
            case .v6(let high, let low):
                w.writeU32(28)
                w.writeU16(Self.v6Family)
                w.writeU16(port.byteSwapped)
                w.writeU32(0)
                w.writeU64(high.byteSwapped)
                w.writeU64(low.byteSwapped)
                w.writeU32(0)
            }
        }
    }

    /// Reads a process's list of addresses.
    public static func list(from reader: inout ByteReader) throws(WireError) -> [CephAddress] {
        var ahead = reader
        guard try ahead.readU8() == 2 else { return [try CephAddress(from: &reader)] }
        reader = ahead
        return try reader.readArray(atMost: CephLimits.maxAddresses) { r throws(WireError) in try CephAddress(from: &r)
        }
    }

    /// Writes a list with this address, or an empty list.
    public static func encode(_ address: CephAddress?, into writer: inout ByteWriter) {
        writer.writeU8(2)
        writer.writeU32(address == nil ? 0 : 1)
        address?.encode(into: &writer)
    }
}

extension CephAddress.Host: CustomStringConvertible {
    /// Nil if the text is not an address.
    public init?(_ text: String) {
        guard let address = NumericAddress(text == "localhost" ? "127.0.0.1" : text) else { return nil }
        self.init(address)
    }

    public init(_ address: NumericAddress) {
        if let v4 = address.v4 { self = .v4(v4) } else { self = .v6(address.high, address.low) }
    }

    /// Nil if there is no address.
    public var numeric: NumericAddress? {
        switch self {
        case .none: nil
        case .v4(let address): NumericAddress(v4: address)
        case .v6(let high, let low): NumericAddress(high: high, low: low)
        }
    }

    public var description: String { numeric?.description ?? "" }
}
