import Wire

/// The keys with which monitors seal the tickets for a service: the previous one, the current one, and the next. So a
/// service that opens tickets knows a key before it is used. The keys are rotated every hour.
///
/// A ticket is valid while its key is among these, which is one to two hours. So no clocks are compared: the keys that
/// a service knows change only when a monitor sends new ones, and until then nothing expires.
public struct ServiceKeys: Hashable, Sendable {
    /// One of the keys.
    public struct Key: Hashable, Sendable {
        /// Increases by one with each key.
        public var generation: UInt64
        public var secret: Secret
    }

    /// The keys, oldest first.
    public private(set) var keys: [Key]
    /// The time of the last rotation, in seconds, by the clock of the monitor that rotated the keys.
    public private(set) var since: UInt64

    /// The number of keys.
    public static let count = 3
    /// Seconds between two rotations.
    public static let period: UInt64 = 3600

    /// The first keys, one for each secret.
    public init(_ secrets: [Secret], now: UInt64) {
        precondition(secrets.count == Self.count, "\(secrets.count) keys")
        keys = secrets.enumerated().map { Key(generation: UInt64($0 + 1), secret: $1) }
        since = now
    }

    /// The key that seals new tickets. All services have had one period to learn it.
    public var current: Key { keys[1] }

    /// The key of a generation, while it is valid.
    public subscript(generation: UInt64) -> Key? { keys.first { $0.generation == generation } }

    /// Whether the keys are due for rotation. If the clock was set back, they last longer, but by no more than a
    /// period.
    public func isDue(now: UInt64) -> Bool { now >= since + Self.period || now + Self.period < since }

    /// Rotates the keys; `fresh` becomes the newest.
    public mutating func rotate(_ fresh: Secret, now: UInt64) {
        keys.removeFirst()
        keys.append(Key(generation: keys[keys.count - 1].generation + 1, secret: fresh))
        since = now
    }

    /// The same generations with other secrets.
    package func mapSecrets(_ transform: (Secret) -> Secret) -> ServiceKeys {
        var other = self
        other.keys = keys.map { Key(generation: $0.generation, secret: transform($0.secret)) }
        return other
    }

    public init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        (since, keys) = try reader.versioned("service keys", supported: 1) { r, _ throws(WireError) in
            (
                try r.readU64(),
                try r.readArray(atMost: Self.count) { r throws(WireError) in
                    Key(generation: try r.readU64(), secret: try Secret(from: &r))
                }
            )
        }
        try reader.expectEnd()
        guard keys.count == Self.count, zip(keys, keys.dropFirst()).allSatisfy({ $0.generation < $1.generation }) else {
            throw WireError("\(keys.count) service keys, or out of order")
        }
    }

    public var encoded: Bytes {
        Bytes.encoding { writer in
            writer.versioned(1) { w in
                w.writeU64(since)
                w.writeArray(keys) { w, key in
                    w.writeU64(key.generation)
                    key.secret.encode(into: &w)
                }
            }
        }
    }
}

extension Secret {
    /// Decodes only the bytes.
    init(from reader: inout ByteReader) throws(WireError) {
        guard let secret = Secret(try reader.readBytes(atMost: 64)) else { throw WireError("a secret is too short") }
        self = secret
    }

    func encode(into writer: inout ByteWriter) { writer.writeBytes(bytes) }
}
