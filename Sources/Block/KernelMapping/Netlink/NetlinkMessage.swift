import Wire

/// An attribute of generic netlink: a type and bytes, which may contain further attributes.
package struct NetlinkAttribute: Hashable, Sendable {
    /// The attribute type; each context has its own numbers.
    package var type: UInt16
    /// The value, without padding.
    package var value: Bytes

    package init(_ type: UInt16, _ value: Bytes) {
        self.type = type
        self.value = value
    }

    /// A number of 32 bits.
    package init(_ type: UInt16, _ number: UInt32) {
        var writer = ByteWriter(capacity: 4)
        writer.writeU32(number)
        self.init(type, writer.finish())
    }

    /// A number of 64 bits.
    package init(_ type: UInt16, _ number: UInt64) {
        var writer = ByteWriter(capacity: 8)
        writer.writeU64(number)
        self.init(type, writer.finish())
    }

    /// Text with a terminating zero.
    package init(_ type: UInt16, _ text: String) { self.init(type, Bytes(Array(text.utf8) + [0])) }

    /// Nested attributes.
    package init(_ type: UInt16, _ attributes: [NetlinkAttribute]) {
        var writer = ByteWriter()
        for attribute in attributes { attribute.encode(to: &writer) }
        self.init(type, writer.finish())
    }

    /// The value as a 32-bit number.
    package var number: UInt32? {
        var reader = ByteReader(value)
        return try? reader.readU32()
    }

    /// The value as a 16-bit number.
    package var short: UInt16? {
        var reader = ByteReader(value)
        return try? reader.readU16()
    }

    /// The value as text.
    package var text: String { String(decoding: value.array.prefix { $0 != 0 }, as: UTF8.self) }

    /// The nested attributes.
    package var attributes: [NetlinkAttribute] {
        get throws(WireError) {
            var reader = ByteReader(value)
            return try Self.decodeAll(in: &reader)
        }
    }

    func encode(to writer: inout ByteWriter) {
        writer.writeU16(UInt16(4 + value.count))
        writer.writeU16(type)
        writer.writeRaw(value)
        for _ in 0..<Self.padding(value.count) { writer.writeU8(0) }
    }

    static func decodeAll(in reader: inout ByteReader) throws(WireError) -> [NetlinkAttribute] {
        var found: [NetlinkAttribute] = []
        while reader.remaining >= 4 {
            let length = Int(try reader.readU16())
            // The two highest bits describe the layout of the value, which the reader knows.
            let type = try reader.readU16() & 0x3fff
            guard length >= 4 else { throw WireError("netlink attribute of \(length) bytes") }
            let value = try reader.readRaw(length - 4)
            _ = try reader.readRaw(min(padding(value.count), reader.remaining))
            found.append(NetlinkAttribute(type, value))
        }
        return found
    }

    /// The padding after a value: everything in netlink is aligned to four bytes.
    private static func padding(_ count: Int) -> Int { (4 - count % 4) % 4 }
}

/// A message of generic netlink, in the byte order of the machine, which is little-endian.
package struct NetlinkMessage: Hashable, Sendable {
    /// The family of the receiver or sender.
    package var family: UInt16
    /// The kind of request or report.
    package var command: UInt8
    /// The command's parameters.
    package var attributes: [NetlinkAttribute]

    package init(family: UInt16, command: UInt8, _ attributes: [NetlinkAttribute]) {
        self.family = family
        self.command = command
        self.attributes = attributes
    }

    /// NLM_F_REQUEST, NLM_F_ACK
    private static let request: UInt16 = 1
    private static let acknowledged: UInt16 = 4
    /// NLMSG_ERROR
    private static let errorType: UInt16 = 2

    /// Encodes a request to the kernel, which sends its acknowledgement after any other reply. If no acknowledgement is
    /// requested, there is a single reply.
    package func request(number: UInt32, isAcknowledged: Bool = true) -> Bytes {
        var body = ByteWriter()
        for attribute in attributes { attribute.encode(to: &body) }
        let tail = body.finish()
        var writer = ByteWriter(capacity: 20 + tail.count)
        writer.writeU32(UInt32(20 + tail.count))
        writer.writeU16(family)
        writer.writeU16(isAcknowledged ? Self.request | Self.acknowledged : Self.request)
        writer.writeU32(number)
        writer.writeU32(0)
        writer.writeU8(command)
        writer.writeU8(1)
        writer.writeU16(0)
        writer.writeRaw(tail)
        return writer.finish()
    }

    /// A message from the kernel.
    package enum Reply: Hashable, Sendable {
        /// Success, or the errno of a failure.
        case result(errno: Int32)
        /// Any other message.
        case message(NetlinkMessage)
    }

    /// The messages in the bytes of one receive. Throws when the bytes are invalid.
    package static func answers(in bytes: Bytes) throws(WireError) -> [Reply] {
        var reader = ByteReader(bytes)
        var replies: [Reply] = []
        while reader.remaining >= 16 {
            let length = Int(try reader.readU32())
            let type = try reader.readU16()
            _ = try reader.readRaw(10)
            guard length >= 16 else { throw WireError("netlink message of \(length) bytes") }
            var body = ByteReader(try reader.readRaw(length - 16))
            _ = try reader.readRaw(min((4 - length % 4) % 4, reader.remaining))
            if type == errorType {
                replies.append(.result(errno: -(try body.readI32())))
            } else if type > errorType + 1 {
                let command = try body.readU8()
                _ = try body.readRaw(3)
                replies.append(
                    .message(NetlinkMessage(family: type, command: command, try NetlinkAttribute.decodeAll(in: &body))))
            }
        }
        return replies
    }
}
