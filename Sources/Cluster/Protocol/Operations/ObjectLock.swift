import Wire

/// Locks of the object class `lock`: the input and output of its methods, and the steps that call them.
public enum ObjectLock {
    public static let className = "lock"
    /// The maximum size in bytes of each text field.
    public static let textSize = 4096
    /// The maximum number of holders of one lock.
    public static let holders = 128

    /// The prefix of the attributes that store locks.
    package static let attributePrefix = "lock."

    package static func attribute(of lock: Name) -> Name { Name(attributePrefix + lock.text) }

    /// How a lock is shared; the numbers are those of RADOS.
    public enum Kind: UInt8, Sendable, Hashable {
        case exclusive = 1
        case shared = 2
        /// Exclusive; the object is removed with the lock.
        case ephemeral = 3

        public var isExclusive: Bool { self != .shared }
    }

    /// A holder of a lock.
    public struct Holder: Hashable, Sendable, WireRecord {
        /// The client instance.
        public var client: UInt64
        /// Distinguishes the locks of one client.
        public var cookie: Name
        /// The expiry time in nanoseconds since 1970; 0 for a lock that does not expire.
        public var expires: UInt64
        /// The client's name for itself.
        public var name: String
        public var description: String

        public init(client: UInt64, cookie: Name, expires: UInt64, name: String, description: String) {
            (self.client, self.cookie, self.expires) = (client, cookie, expires)
            (self.name, self.description) = (name, description)
        }

        public init(fields: inout Fields<Self>) throws(WireError) {
            client = try fields.next(\.client)
            cookie = try fields.next(\.cookie, atMost: ObjectLock.textSize)
            expires = try fields.next(\.expires)
            name = try fields.next(\.name, atMost: ObjectLock.textSize)
            description = try fields.next(\.description, atMost: ObjectLock.textSize)
        }
    }

    /// The state of a lock.
    public struct State: Hashable, Sendable {
        /// Nil for a lock that was never taken.
        public var kind: Kind?
        public var tag: Name = ""
        public var holders: [Holder] = []

        /// A lock without holders.
        public init() {}
    }

    /// A request to take or renew a lock.
    public struct Request: Hashable, Sendable {
        public var name: Name
        public var kind: Kind
        public var cookie: Name
        /// Must be the same for all holders.
        public var tag: Name = ""
        public var description = ""
        /// Nanoseconds; 0 for a lock that does not expire.
        public var duration: UInt64 = 0
        /// A caller that already holds the lock renews it instead of failing with EEXIST.
        public var mayRenew = false
        /// Fails with ENOENT when the caller does not hold the lock.
        public var mustRenew = false

        public init(_ name: Name, _ kind: Kind, cookie: Name) {
            (self.name, self.kind, self.cookie) = (name, kind, cookie)
        }
    }

    public static func text(_ reader: inout ByteReader) throws(WireError) -> String {
        try reader.readString(atMost: textSize)
    }

    public static func name(_ reader: inout ByteReader) throws(WireError) -> Name {
        try reader.readName(atMost: textSize)
    }

    /// A step that takes a lock. Fails with EBUSY while others hold it in a way that excludes this one.
    public static func take(_ request: Request) -> ObjectOperation {
        .call(ClassCall(className, "lock", input: request.encoded, changes: true))
    }

    /// A step that releases a lock; ENOENT when the caller does not hold it.
    public static func unlock(_ lock: Name, cookie: Name) -> ObjectOperation {
        let input = Bytes.encoding { writer in
            writer.writeName(lock)
            writer.writeName(cookie)
        }
        return .call(ClassCall(className, "unlock", input: input, changes: true))
    }

    /// A step that takes a lock away from its holder; ENOENT when that client does not hold it. Safe only when the
    /// holder can do nothing more, so it must be blocklisted first.
    public static func breakLock(_ lock: Name, client: UInt64, cookie: Name) -> ObjectOperation {
        let input = Bytes.encoding { writer in
            writer.writeName(lock)
            writer.writeU64(client)
            writer.writeName(cookie)
        }
        return .call(ClassCall(className, "break_lock", input: input, changes: true))
    }

    /// A step whose output is the `State`.
    public static func information(of lock: Name) -> ObjectOperation {
        .call(ClassCall(className, "get_info", input: .encoding { $0.writeName(lock) }, changes: false))
    }

    /// A step whose output is an array of the names of the object's locks.
    public static var list: ObjectOperation {
        .call(ClassCall(className, "list_locks", input: .empty, changes: false))
    }

    /// A guard that fails with EBUSY unless the caller holds the lock as the request says.
    public static func assertLocked(_ request: Request) -> ObjectOperation {
        .call(ClassCall(className, "assert_locked", input: request.encoded, changes: false))
    }
}

extension ObjectLock.State: WireRecord {
    public init(fields: inout Fields<Self>) throws(WireError) {
        try fields.versioned("lock")
        kind = ObjectLock.Kind(rawValue: try fields.derived(UInt8.self) { $0.kind?.rawValue ?? 0 })
        tag = try fields.next(\.tag, atMost: ObjectLock.textSize)
        holders = try fields.next(\.holders, atMost: ObjectLock.holders)
    }
}

extension ObjectLock.Request: WireRecord {
    public init(fields: inout Fields<Self>) throws(WireError) {
        name = try fields.next(\.name, atMost: ObjectLock.textSize)
        kind = try fields.next(\.kind) { "unknown kind of lock \($0)" }
        cookie = try fields.next(\.cookie, atMost: ObjectLock.textSize)
        tag = try fields.next(\.tag, atMost: ObjectLock.textSize)
        description = try fields.next(\.description, atMost: ObjectLock.textSize)
        duration = try fields.next(\.duration)
        mayRenew = try fields.next(\.mayRenew)
        mustRenew = try fields.next(\.mustRenew)
    }
}
