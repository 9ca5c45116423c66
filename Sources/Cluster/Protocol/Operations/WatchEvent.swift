import Storage
import Wire

/// A message from the primary to a client that watches an object, other than a reply to a request.
public struct WatchEvent: Sendable {
    public enum Kind: Hashable, Sendable {
        /// A client notifies the watchers, who must answer with `ObjectOperation.acknowledge`. This may come more than
        /// once: when the primary changes, it comes again under another number.
        case notification(UInt64, notifier: UInt64, payload: Bytes)
        /// The watch has ended. ENOENT when the object was removed, ETIMEDOUT when the watch was not renewed in time,
        /// `ESHUTDOWN` when the client is blocklisted.
        case disconnected(errno: Int32)
    }

    public var object: ObjectID
    /// The cookie of the watch that the event is for.
    public var cookie: UInt64
    public var kind: Kind

    public init(object: ObjectID, cookie: UInt64, kind: Kind) {
        self.object = object
        self.cookie = cookie
        self.kind = kind
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        object = try ObjectID(from: &reader)
        cookie = try reader.readU64()
        switch try reader.readU8() {
        case 1:
            let (number, notifier) = (try reader.readU64(), try reader.readU64())
            kind = .notification(
                number, notifier: notifier, payload: try reader.readBytes(atMost: OperationLimits.notification))
        case 2: kind = .disconnected(errno: try reader.readI32())
        case let other: throw WireError("unknown event of a watch \(other)")
        }
    }

    public func encode(into writer: inout ByteWriter) {
        object.encode(into: &writer)
        writer.writeU64(cookie)
        switch kind {
        case .notification(let number, let notifier, let payload):
            writer.writeU8(1)
            writer.writeU64(number)
            writer.writeU64(notifier)
            writer.writeBytes(payload)
        case .disconnected(let errno):
            writer.writeU8(2)
            writer.writeI32(errno)
        }
    }
}

/// The output of `ObjectOperation.notify`, when all watchers have answered or the timeout has passed.
public struct NotifyResult: Hashable, Sendable, WireRecord {
    /// A watcher's reply.
    public struct Answer: Hashable, Sendable, WireRecord {
        public var client: UInt64
        public var cookie: UInt64
        public var payload: Bytes

        public init(client: UInt64, cookie: UInt64, payload: Bytes) {
            self.client = client
            self.cookie = cookie
            self.payload = payload
        }

        public init(fields: inout Fields<Self>) throws(WireError) {
            client = try fields.next(\.client)
            cookie = try fields.next(\.cookie)
            payload = try fields.next(\.payload, atMost: OperationLimits.notification)
        }
    }

    public var answers: [Answer]
    /// Watchers that have not answered in time.
    public var missed: [Watcher]

    public init(answers: [Answer] = [], missed: [Watcher] = []) {
        self.answers = answers
        self.missed = missed
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        answers = try fields.next(\.answers, atMost: OperationLimits.watchers)
        missed = try fields.next(\.missed, atMost: OperationLimits.watchers)
        try fields.expectEnd()
    }
}
