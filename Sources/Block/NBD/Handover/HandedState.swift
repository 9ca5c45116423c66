import Wire

/// What a server passes to its successor. The holder of this value must close its descriptors, or pass them on.
///
/// The encoding is a versioned record with the fields of each type in their order. It leaves out the descriptors, which
/// travel beside it in the order of `descriptors`.
package struct HandedState: Hashable, Sendable {
    package struct Listener: Hashable, Sendable {
        package var descriptor: CInt
        /// The address as it was configured.
        package var address: String

        package init(descriptor: CInt, address: String) { (self.descriptor, self.address) = (descriptor, address) }
    }

    package struct Socket: Hashable, Sendable {
        package var descriptor: CInt
        package var origin: ConnectionOrigin
        /// Input that has left the socket, but has had no effect yet.
        package var unread: ByteChain
        /// Output that the socket has not accepted yet.
        package var unsent: Bytes

        package init(descriptor: CInt, origin: ConnectionOrigin, unread: ByteChain, unsent: Bytes) {
            (self.descriptor, self.origin, self.unread, self.unsent) = (descriptor, origin, unread, unsent)
        }
    }

    package struct Connection<Progress: Hashable & Sendable>: Hashable, Sendable {
        package var socket: Socket
        package var progress: Progress

        package init(_ socket: Socket, _ progress: Progress) { (self.socket, self.progress) = (socket, progress) }
    }

    /// An open export, and the connections that share it.
    package struct OpenExport: Hashable, Sendable {
        /// Only the directory understands it.
        package var state: Bytes
        package var connections: [Connection<PausedTransmission>]

        package init(state: Bytes, connections: [Connection<PausedTransmission>]) {
            (self.state, self.connections) = (state, connections)
        }
    }

    /// It also covers the states of exports. A program reads its own version and all earlier ones.
    package static let version: UInt8 = 2
    /// The version of a state in which no split request has begun. A successor must read at least this one.
    package static let usualVersion: UInt8 = 1
    private static let headerBytes = 6

    /// When connections that nobody serves are closed, in nanoseconds of the host's monotonic clock.
    package var deadline: UInt64
    package var listeners: [Listener] = []
    package var handshakes: [Connection<PausedNegotiation>] = []
    package var exports: [OpenExport] = []

    package init(deadline: UInt64) { self.deadline = deadline }

    package var sockets: [Socket] { handshakes.map(\.socket) + exports.flatMap(\.connections).map(\.socket) }
    package var descriptors: [CInt] { listeners.map(\.descriptor) + sockets.map(\.descriptor) }

    package var encoded: ByteChain {
        let doneBytes = exports.flatMap(\.connections).map(\.progress.doneBytes)
        let version = doneBytes.allSatisfy { $0 == 0 } ? Self.usualVersion : Self.version
        var body = ByteChain()
        body.append {
            $0.writeU64(deadline)
            $0.writeArray(listeners) { $0.writeString($1.address) }
            $0.writeU32(UInt32(handshakes.count))
        }
        for handshake in handshakes {
            handshake.socket.encode(into: &body)
            body.append(encoding: handshake.progress.encode)
        }
        body.append { $0.writeU32(UInt32(exports.count)) }
        for export in exports {
            body.append {
                $0.writeBytes(export.state)
                $0.writeU32(UInt32(export.connections.count))
            }
            for connection in export.connections {
                connection.socket.encode(into: &body)
                body.append { connection.progress.encode(into: &$0, version: version) }
            }
        }
        var record = ByteChain(Bytes([version, version]))
        record.append { [count = body.count] in $0.writeU32(UInt32(count)) }
        record.append(body)
        return record
    }

    /// The length of an encoded state, from its first bytes.
    package static func encodedCount(beginningWith first: Bytes) -> Int {
        guard first.count >= headerBytes else { return first.count }
        var reader = ByteReader(first[2..<headerBytes])
        return headerBytes + min(Int((try? reader.readU32()) ?? 0), 2 * Limits.handedBytes)
    }

    package init(decoding bytes: Bytes, descriptors: [CInt]) throws(WireError) {
        var (reader, unused) = (ByteReader(bytes), descriptors[...])
        func next() throws(WireError) -> CInt {
            guard let descriptor = unused.popFirst() else { throw WireError("a socket is missing") }
            return descriptor
        }
        let limit = descriptors.count
        self = try reader.versioned("state of a gateway", supported: Self.version) { r, version throws(WireError) in
            var state = HandedState(deadline: try r.readU64())
            state.listeners = try r.readArray(atMost: limit) { r throws(WireError) in
                Listener(descriptor: try next(), address: try r.readString(atMost: Limits.stringBytes))
            }
            state.handshakes = try r.readArray(atMost: limit) { r throws(WireError) in
                Connection(try Socket(try next(), from: &r), try PausedNegotiation(from: &r))
            }
            state.exports = try r.readArray(atMost: limit) { r throws(WireError) in
                let export = try r.readBytes(atMost: Limits.stringBytes).compacted()
                let connections = try r.readArray(atMost: limit) { r throws(WireError) in
                    Connection(try Socket(try next(), from: &r), try PausedTransmission(from: &r, version: version))
                }
                return OpenExport(state: export, connections: connections)
            }
            return state
        }
        guard unused.isEmpty else { throw WireError("\(unused.count) sockets have no state") }
    }
}

/// How a client has reached its export.
package struct ConnectionOrigin: Hashable, Sendable {
    /// The configured address that has accepted the connection.
    package var listener: String
    /// The client's display name.
    package var peer: String
    /// The name that the client has requested, with its options.
    package var export: String

    package init(listener: String, peer: String = "", export: String = "") {
        (self.listener, self.peer, self.export) = (listener, peer, export)
    }
}

/// A handshake between two options.
package struct PausedNegotiation: Hashable, Sendable {
    var hasClientFlags: Bool
    var noZeroes: Bool
    var negotiated: NegotiatedOptions
    /// The export for which the contexts were selected.
    var selectedExport: String?
}

/// A transmission without requests in flight. Its unread input begins with a request header, or a part of one.
package struct PausedTransmission: Hashable, Sendable {
    /// The first request was refused, and is answered when the rest of its payload has been skipped.
    struct Refusal: Hashable, Sendable {
        var failure: IOFailure
        var remainingBytes: Int
    }

    package var negotiated: NegotiatedOptions
    var isWriter: Bool
    /// See `ReplyQueue.bytesSentAhead`.
    var bytesSentAhead: Int
    var refusal: Refusal?
    /// The bytes of the first request that have been executed. The unread input lacks their payload.
    var doneBytes: UInt64 = 0
}

extension HandedState.Socket {
    fileprivate func encode(into chain: inout ByteChain) {
        chain.append { for text in [origin.listener, origin.peer, origin.export] { $0.writeString(text) } }
        for bytes in [unread, ByteChain(unsent)] {
            chain.append { $0.writeU32(UInt32(bytes.count)) }
            chain.append(bytes)
        }
    }

    fileprivate init(_ descriptor: CInt, from reader: inout ByteReader) throws(WireError) {
        self.descriptor = descriptor
        origin = ConnectionOrigin(
            listener: try reader.readString(atMost: Limits.stringBytes),
            peer: try reader.readString(atMost: Limits.stringBytes),
            export: try reader.readString(atMost: Limits.stringBytes))
        // One stuck connection must not keep the whole state in memory.
        unread = ByteChain(copying: try reader.readBytes(atMost: Limits.handedBytes))
        unsent = try reader.readBytes(atMost: Limits.handedBytes).compacted()
    }
}

extension PausedNegotiation: WireRecord {
    package init(fields: inout Fields<Self>) throws(WireError) {
        hasClientFlags = try fields.next(\.hasClientFlags)
        noZeroes = try fields.next(\.noZeroes)
        negotiated = try fields.next(\.negotiated)
        selectedExport = try fields.next(\.selectedExport, atMost: Limits.stringBytes)
    }
}

extension PausedTransmission {
    fileprivate func encode(into writer: inout ByteWriter, version: UInt8) {
        negotiated.encode(into: &writer)
        writer.writeBool(isWriter)
        writer.writeU8(UInt8(bytesSentAhead))
        writer.writeOptional(refusal) {
            $0.writeU32($1.failure.rawValue)
            $0.writeU32(UInt32($1.remainingBytes))
        }
        if version >= 2 { writer.writeU64(doneBytes) }
    }

    fileprivate init(from reader: inout ByteReader, version: UInt8) throws(WireError) {
        negotiated = try NegotiatedOptions(from: &reader)
        (isWriter, bytesSentAhead) = (try reader.readBool(), Int(try reader.readU8()))
        guard bytesSentAhead <= ReplyQueue.predictableBytes else { throw WireError("too much of a reply was sent") }
        refusal = try reader.readOptional { r throws(WireError) in
            guard let failure = IOFailure(rawValue: try r.readU32()) else { throw WireError("unknown error of NBD") }
            return Refusal(failure: failure, remainingBytes: Int(try r.readU32()))
        }
        if version >= 2 { doneBytes = try reader.readU64() }
    }
}

extension NegotiatedOptions: WireRecord {
    package init(fields: inout Fields<Self>) throws(WireError) {
        format = try fields.next(\.format) { _ in "unknown reply format" }
        contexts = try fields.next(\.contexts, atMost: Limits.metaContexts)
    }
}

extension ExportContext: WireRecord {
    public init(fields: inout Fields<Self>) throws(WireError) {
        name = try fields.next(\.name, atMost: Limits.stringBytes)
        id = try fields.next(\.id)
    }
}
