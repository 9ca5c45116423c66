import Storage
import Wire

/// A client's request on an object or a placement group, as Ceph's clients from release 12 on send it.
public struct CephObjectRequest: Sendable {
    public struct Flags: OptionSet, Sendable {
        public let rawValue: UInt32
        public init(rawValue: UInt32) { self.rawValue = rawValue }

        static let acknowledged = Flags(rawValue: 1)
        static let onDisk = Flags(rawValue: 4)
        public static let write = Flags(rawValue: 0x20)
        /// The request fails if the object has newer snapshots than the writer knows.
        public static let ordersSnapshots = Flags(rawValue: 0x40)
        /// A read that must not overtake earlier writes.
        public static let isOrdered = Flags(rawValue: 0x4000)
        /// Cache tier flags: one flushes, the other addresses a clone by its own ID.
        public static let ofCacheTiers = Flags(rawValue: 0x4_0000 | 0x8_0000)
        /// Any member of the PG may answer.
        public static let balancesReads = Flags(rawValue: 0x100)
        public static let localizesReads = Flags(rawValue: 0x2000)
        /// `FULL_TRY`: the request does not wait for space, and may use a little on full OSDs.
        public static let triesWhenFull = Flags(rawValue: 0x80_0000)
        public static let forcesWhenFull = Flags(rawValue: 0x100_0000)
        /// The client wants the outputs of a write.
        public static let wantsOutputs = Flags(rawValue: 0x400_0000)
    }

    public var tid: UInt64
    /// The number of earlier attempts.
    public var attempt: Int32
    public var group: PGID
    public var epoch: Epoch
    public var flags: Flags
    /// Empty for the default namespace. In listings, the single byte 1 selects all namespaces.
    public var namespace: Bytes
    /// The key that determines placement instead of the name; empty for none.
    public var locator: Bytes
    /// Empty for a request on the PG.
    public var name: Bytes
    public var operations: [CephOperation]
    /// The time that a changed object gets, in nanoseconds since 1970; 0 if the client gives none.
    public var modified: UInt64 = 0
    public var snap: SnapID
    /// The snapshot context: the newest snapshot that the writer knows, and all existing ones, newest first.
    public var sequence: SnapID
    public var snaps: [SnapID]

    public init(_ message: CephMessage) throws(WireError) {
        guard message.version >= 8, message.compatible <= 8 else {
            throw WireError("a request of version \(message.version): this client is older than Ceph 12")
        }
        tid = message.tid
        var reader = ByteReader(message.front)
        group = try reader.versioned("group", supported: 1) { r, _ throws(WireError) in try r.readCephPG() }
        _ = try reader.readU32()
        epoch = Epoch(try reader.readU32())
        flags = Flags(rawValue: try reader.readU32())
        // Skip the request ID and the trace. The connection identifies the sender.
        try reader.versioned("request", supported: 2) { _, _ throws(WireError) in }
        _ = try reader.readRaw(24 + 4)
        modified = try reader.readCephTime()
        (locator, namespace) = try reader.versioned("place", supported: 6) { r, _ throws(WireError) in
            _ = try r.readRaw(12)
            return (try r.readBytes(atMost: CephLimits.maxNameBytes), try r.readBytes(atMost: CephLimits.maxNameBytes))
        }
        name = try reader.readBytes(atMost: CephLimits.maxNameBytes)
        let count = Int(try reader.readU16())
        guard (1...CephLimits.maxOperations).contains(count) else {
            throw WireError("a request with \(count) operations: the limit is \(CephLimits.maxOperations)")
        }
        var data = ByteReader(message.data.joined)
        operations = []
        operations.reserveCapacity(count)
        for _ in 0..<count {
            var operation = try CephOperation(from: &reader)
            operation.input = try data.readRaw(Int(try reader.readU32()))
            operations.append(operation)
        }
        snap = SnapID(try reader.readU64())
        sequence = SnapID(try reader.readU64())
        snaps = try reader.readArray(atMost: CephLimits.maxSnapshots) { r throws(WireError) in SnapID(try r.readU64()) }
        attempt = try reader.readI32()
    }

    /// The message that a client sends, for tests.
    package var message: CephMessage {
        let front = Bytes.encoding { w in
            w.versioned(1) { w in
                w.writeCeph(group)
                w.writeU8(0xff)
            }
            w.writeU32(0)
            w.writeU32(epoch.rawValue)
            w.writeU32(flags.rawValue)
            w.versioned(2, compatible: 2) { w in w.writeZeros(21) }
            w.writeZeros(24 + 4)
            w.writeCephTime(modified)
            w.versioned(6, compatible: 3) { w in
                w.writeI64(group.pool.rawValue)
                w.writeI32(-1)
                w.writeBytes(locator)
                w.writeBytes(namespace)
                w.writeI64(-1)
            }
            w.writeBytes(name)
            w.writeU16(UInt16(operations.count))
            for operation in operations { operation.encode(output: operation.input.count, into: &w) }
            w.writeU64(snap.rawValue)
            w.writeU64(sequence.rawValue)
            w.writeArray(snaps) { $0.writeU64($1.rawValue) }
            w.writeI32(attempt)
            w.writeU64(CephFeatures.all)
        }
        let data = Bytes.encoding { w in for operation in operations { w.writeRaw(operation.input) } }
        return CephMessage(.request, tid: tid, version: 8, compatible: 3, front: front, data: Payload(data))
    }

    /// A request on an object's head, for tests.
    package init(
        tid: UInt64, group: PGID, epoch: Epoch, name: Bytes, _ operations: [CephOperation], flags: Flags = []
    ) {
        (self.tid, self.group, self.epoch, self.name, self.operations) = (tid, group, epoch, name, operations)
        self.flags = flags
        (attempt, namespace, locator) = (0, .empty, .empty)
        (snap, sequence, snaps) = (.head, .none, [])
    }
}

/// The reply to a request. Clients accept it only if the tid, the attempt and the number of operations match.
public struct CephObjectReply: Sendable {
    /// The request's fields that the reply repeats.
    public var request: EchoedFields
    /// 0 or more, or a negative errno.
    public var result: Int32
    /// The output of each operation.
    public var outputs: [Bytes]
    /// The result of each operation, in the form of `result`. Operations that were not reached have none.
    public var results: [Int32] = []
    /// The epoch of the OSD's map.
    public var epoch: Epoch
    public var version: Version

    /// The request's fields that a reply repeats.
    public struct EchoedFields: Sendable {
        public var tid: UInt64
        public var attempt: Int32
        public var pg: PGID
        public var flags: CephObjectRequest.Flags
        public var name: Bytes
        /// The operations without their inputs, so that those can be freed.
        public var operations: [CephOperation]

        public init(_ request: CephObjectRequest) {
            (tid, attempt, pg, flags) = (request.tid, request.attempt, request.group, request.flags)
            name = request.name.compacted()
            operations = request.operations
            for index in operations.indices { operations[index].input = .empty }
        }
    }

    public init(to request: EchoedFields, result: Int32, outputs: [Bytes] = [], epoch: Epoch, version: Version = .zero)
    {
        (self.request, self.result, self.outputs) = (request, result, outputs)
        (self.epoch, self.version) = (epoch, version)
    }

    /// The message to the client.
    public var message: CephMessage {
        let front = Bytes.encoding(capacity: 160 + request.name.count + 46 * request.operations.count) { w in
            w.writeBytes(request.name)
            w.writeCeph(request.pg)
            w.writeU64(UInt64(request.flags.subtracting(.acknowledged).union(.onDisk).rawValue))
            w.writeI32(result)
            Self.encode(.zero, into: &w)
            w.writeU32(epoch.rawValue)
            w.writeArray(request.operations.indices) { w, index in
                request.operations[index].encode(output: index < outputs.count ? outputs[index].count : 0, into: &w)
            }
            w.writeI32(request.attempt)
            for index in request.operations.indices { w.writeI32(index < results.count ? results[index] : 0) }
            Self.encode(version, into: &w)
            w.writeU64(version.counter)
            w.writeU8(0)
            w.writeZeros(24)
        }
        return CephMessage(.answer, tid: request.tid, version: 8, compatible: 2, front: front, data: data)
    }

    private var data: Payload {
        if outputs.count == 1 { return Payload(outputs[0]) }
        var writer = ByteWriter(ofPayload: 64)
        for output in outputs { writer.writeRaw(output) }
        return writer.finishPayload()
    }

    private static func encode(_ version: Version, into writer: inout ByteWriter) {
        writer.writeU64(version.counter)
        writer.writeU32(version.epoch.rawValue)
    }
}

/// An OSD's message to a client that watches an object, or that has sent a notification.
public struct CephWatchEvent: Sendable {
    public enum Kind: UInt8, Sendable {
        /// A notification for the watchers.
        case notification = 1
        /// All watchers have answered, or the notification has timed out.
        case complete = 2
        /// The watch has ended.
        case disconnected = 3
    }

    public var kind: Kind
    /// The cookie of the watch, or of the notification.
    public var cookie: UInt64
    public var number: UInt64
    public var payload: Bytes
    /// 0, or a negative errno.
    public var result: Int32
    /// The client that sent the notification.
    public var notifier: UInt64
    /// The watchers' notify acks.
    public var replies: Bytes

    public init(
        _ kind: Kind, cookie: UInt64, number: UInt64 = 0, payload: Bytes = .empty, result: Int32 = 0,
        notifier: UInt64 = 0, answers: Bytes = .empty
    ) {
        (self.kind, self.cookie, self.number, self.payload) = (kind, cookie, number, payload)
        (self.result, self.notifier, self.replies) = (result, notifier, answers)
    }

    /// The message to the client.
    public var message: CephMessage {
        let front = Bytes.encoding(capacity: 64 + payload.count) { w in
            w.writeU8(1)
            w.writeU8(kind.rawValue)
            w.writeU64(cookie)
            w.writeU64(0)
            w.writeU64(number)
            w.writeBytes(payload)
            w.writeI32(result)
            w.writeU64(notifier)
        }
        return CephMessage(.watchEvent, version: 3, front: front, data: Payload(replies))
    }
}
