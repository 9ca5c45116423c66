import Wire

/// What a gateway reports about an export to clients without structured replies, such as the kernel's driver.
package struct ExportProperties: Hashable, Sendable {
    /// The size in bytes, a whole number of sectors.
    package var size: UInt64
    /// The transmission flags, which the driver needs.
    package var flags: UInt16
    /// The identity of the image, whatever its name; nil when the server does not report it.
    package var identity: String?
    /// The export's current name, whichever name was requested; nil if the server does not report it.
    package var name: String?
    /// True if the server understands a `DeviceClaim`.
    package var takesOptions = false
    /// True if the attachment that was presented has been removed.
    package var isDetached = false
    /// True if writes to the image wait for space.
    package var waitsForSpace = false
    /// True if the reserve was requested, and some of it is left.
    package var hasReserve = false
    /// True if another writer has displaced the device that asks.
    package var isDisplaced = false
    /// For a snapshot, the id of its image. See `DeviceClaim.imageID`.
    package var imageID: String?

    /// NBD_FLAG_READ_ONLY
    package static let readOnly: UInt16 = 1 << 1

    package init(size: UInt64, flags: UInt16, identity: String?, name: String? = nil) {
        self.size = size
        self.flags = flags
        self.identity = identity
        self.name = name
    }

    /// The separator before the identity, which is the last part of a gateway's description of an export.
    package static let identityMark = "; identity "
}

/// Why a gateway refuses an export.
package enum ExportRefusal: Error, Hashable, Sendable, CustomStringConvertible {
    /// There is no export with that name.
    case unknown(String)
    /// The export is refused for another reason.
    case refused(String)
    /// The peer is not an NBD server that exports by name.
    case nonsense(String)

    package var description: String {
        switch self {
        case .unknown(let text), .refused(let text), .nonsense(let text): text
        }
    }
}

/// The client's side of the NBD handshake, which requests one export. It does no I/O, and never reads ahead, because
/// the kernel takes the connection over afterwards. The caller reads `needed` bytes, passes them to `receive`, and
/// sends the result.
package struct ExportQuery {
    /// The kind of request.
    package enum Purpose: UInt32, Sendable {
        /// NBD_OPT_INFO: describe the export. Further requests can follow on the connection.
        case describe = 6
        /// NBD_OPT_GO: open the export. After the reply, the connection serves it.
        case open = 7
    }

    private enum State {
        case greeting
        case header
        case payload(type: UInt32)
        case done
    }

    private enum Magic {
        static let server: UInt64 = 0x4e42_444d_4147_4943
        static let option: UInt64 = 0x4948_4156_454f_5054
        static let reply: UInt64 = 0x0003_e889_0455_65a9
    }

    private let purpose: Purpose
    private let name: String
    private var state: State
    private var properties = ExportProperties(size: 0, flags: 0, identity: nil)
    private var isDescribed = false
    private var refusal: ExportRefusal?
    /// How many bytes to read next; 0 once the reply is complete.
    package private(set) var needed: Int
    /// The export's properties, once the reply is complete.
    package private(set) var reply: ExportProperties?

    /// A request on a new connection, where the server speaks first.
    package init(_ purpose: Purpose, _ name: String) {
        self.purpose = purpose
        self.name = name
        state = .greeting
        needed = 18
    }

    /// A further request on the same connection, with the bytes to send first.
    package static func nextRequest(_ purpose: Purpose, _ name: String) -> (ExportQuery, Bytes) {
        var query = ExportQuery(purpose, name)
        query.state = .header
        query.needed = 20
        var writer = ByteWriter()
        query.write(to: &writer)
        return (query, writer.finish())
    }

    /// Takes the `needed` bytes and returns the bytes to send. Throws when the export is not available.
    package mutating func receive(_ bytes: Bytes) throws(ExportRefusal) -> Bytes {
        var message = Bytes.empty
        do throws(WireError) {
            var reader = ByteReader(bytes)
            switch state {
            case .greeting: message = try readGreeting(&reader)
            case .header:
                guard try reader.readU64().byteSwapped == Magic.reply,
                    try reader.readU32().byteSwapped == purpose.rawValue
                else { throw WireError("a reply to another option") }
                let type = try reader.readU32().byteSwapped
                let length = Int(try reader.readU32().byteSwapped)
                guard length <= MappingLimits.exportTextBytes + 2 else { throw WireError("a reply of \(length) bytes") }
                state = .payload(type: type)
                needed = length
                // A reply without a payload is complete with its header.
                if length == 0 { try handleReply(type, &reader) }
            case .payload(let type): try handleReply(type, &reader)
            case .done: throw WireError("data after the last reply")
            }
        } catch {
            throw .nonsense("the server violates the NBD protocol: \(error)")
        }
        if let refusal { throw refusal }
        return message
    }

    private mutating func readGreeting(_ reader: inout ByteReader) throws(WireError) -> Bytes {
        guard try reader.readU64().byteSwapped == Magic.server, try reader.readU64().byteSwapped == Magic.option else {
            throw WireError("another greeting")
        }
        let flags = try reader.readU16().byteSwapped
        guard flags & 1 != 0 else { throw WireError("an old-style greeting") }
        var writer = ByteWriter()
        writer.writeU32(UInt32(flags & 3).byteSwapped)
        write(to: &writer)
        state = .header
        needed = 20
        return writer.finish()
    }

    /// Writes the option, which also requests the export's own name and its description.
    private func write(to writer: inout ByteWriter) {
        writer.writeU64(Magic.option.byteSwapped)
        writer.writeU32(purpose.rawValue.byteSwapped)
        let bytes = Bytes(name)
        writer.writeU32(UInt32(bytes.count + 10).byteSwapped)
        writer.writeU32(UInt32(bytes.count).byteSwapped)
        writer.writeRaw(bytes)
        for number in [2, 1, 2] as [UInt16] { writer.writeU16(number.byteSwapped) }
    }

    /// Handles a complete reply.
    private mutating func handleReply(_ type: UInt32, _ reader: inout ByteReader) throws(WireError) {
        state = .header
        needed = 20
        switch type {
        case 1:
            guard isDescribed else { throw WireError("an export without a size") }
            state = .done
            needed = 0
            reply = properties
        case 3:
            let kind = try reader.readU16().byteSwapped
            if kind == 0 {
                properties.size = try reader.readU64().byteSwapped
                properties.flags = try reader.readU16().byteSwapped
                isDescribed = true
            } else if kind == 1 {
                properties.name = String(try reader.readRaw(reader.remaining))
            } else if kind == 2 {
                let bytes = String(try reader.readRaw(reader.remaining))
                properties.identity = bytes.ranges(of: ExportProperties.identityMark).last.map {
                    String(bytes[$0.upperBound...])
                }
                let end = "; takes options\(ExportProperties.identityMark)\(properties.identity ?? "")"
                properties.takesOptions = bytes.hasSuffix(end)
                properties.isDetached = bytes.hasSuffix("; attachment removed" + end)
                // The image's name comes first, and may contain anything.
                let notes = bytes.split(separator: "; ").dropLast(properties.isDetached ? 3 : 2)
                let own = notes.reversed().prefix { !$0.hasSuffix(" before every reply") }
                properties.waitsForSpace = properties.takesOptions && own.contains("waits for space")
                properties.isDisplaced = properties.takesOptions && own.contains("displaced")
                properties.hasReserve = properties.takesOptions && own.contains("has a reserve")
                if properties.takesOptions, let words = notes.last?.split(separator: " "), words.count == 2,
                    words[0] == "id"
                {
                    properties.imageID = String(words[1])
                }
            }
        default:
            let bytes = String(try reader.readRaw(reader.remaining))
            // NBD_REP_ERR_UNKNOWN
            refusal = type == 1 << 31 | 6 ? .unknown(bytes) : .refused(bytes.isEmpty ? "refused (\(type))" : bytes)
        }
    }
}
