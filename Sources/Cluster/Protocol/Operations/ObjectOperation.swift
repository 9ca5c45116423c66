import Storage
import Wire

/// One step of a compound request on an object. The steps of a request are applied in order and atomically: if one
/// fails, the request fails and changes nothing.
public enum ObjectOperation: Sendable, Equatable {
    // Reading. An object that does not exist gives ENOENT.
    case read(offset: UInt64, length: UInt32)
    /// Reads only data that exists. Output: see `SparseData`.
    case sparseRead(offset: UInt64, length: UInt32)
    /// Output: see `ObjectStatus`.
    case stat
    /// ENODATA when the object has no such attribute.
    case getAttribute(name: Name)
    /// Output: array of `Attribute`, sorted by name.
    case getAttributes
    /// Output: the entries of the requested keys that exist. EFBIG when they do not fit into a reply.
    case getOmap(keys: [Bytes])
    /// Output: up to `limit` entries with keys after `after` that begin with `prefix`, in order; fewer if they are
    /// large. Then a byte: 1 if there may be more after the last.
    case listOmap(after: Bytes, prefix: Bytes, limit: UInt32)
    /// Output: the watchers, see `Watcher`.
    case listWatchers

    // Guards: they fail the request when the state is not as expected.
    /// ENOENT unless the object exists.
    case assertExists
    /// ECANCELED unless the key has this value (nil: is absent).
    case compareOmap(key: Bytes, expected: Bytes?)
    /// ECANCELED unless the attribute's value and `value` satisfy the comparison. A missing attribute counts as an
    /// empty one.
    case compareAttribute(name: Name, Comparison, value: AttributeOperand)
    /// Fails with `OperationLimits.mismatch` plus the offset within `data` of the first byte that differs. Bytes that
    /// the object does not have count as zeros.
    case compareExtent(offset: UInt64, data: Bytes)
    /// ERANGE when the object is newer, EOVERFLOW when it is older.
    case assertVersion(Version)
    /// EBUSY while a client watches the object. An object that does not exist has no watchers.
    case assertUnwatched
    /// A flag, not a guard. A request that contains it may write omap entries, attributes and a little data even on
    /// full OSDs, at most `OperationLimits.sizeWhenFull` bytes. If the object does not exist, only `create` creates it.
    /// This is for clients that are about to free space.
    case tryWhenFull

    // Changing.
    /// EEXIST when `exclusive` and the object exists.
    case create(exclusive: Bool)
    case write(offset: UInt64, data: Bytes)
    /// Writes after the end.
    case append(data: Bytes)
    /// Writes `data` repeatedly; EINVAL unless `length` is a multiple of its size.
    case writeSame(offset: UInt64, length: UInt64, data: Bytes)
    /// Replaces the whole content.
    case writeFull(data: Bytes)
    /// Makes the range read as zeros, and frees whole blocks. Does nothing if there is no object.
    case zero(offset: UInt64, length: UInt64)
    case truncate(size: UInt64)
    /// ENOENT when the object does not exist.
    case remove
    case setAttribute(name: Name, value: Bytes)
    /// Does nothing if there is no attribute of this name.
    case removeAttribute(name: Name)
    case setOmap(entries: [KeyValue])
    case removeOmap(keys: [Bytes])
    /// Removes the keys in `from ..< to`; without `to`, all from `from` on.
    case removeOmapRange(from: Bytes, to: Bytes?)
    case clearOmap
    /// Registers the caller under `cookie`, or renews the registration. The caller counts as a watcher until it
    /// unwatches, or has not renewed this for `timeoutMilliseconds`.
    case watch(cookie: UInt64, timeoutMilliseconds: UInt32)
    case unwatch(cookie: UInt64)
    /// Rolls the object back to a snapshot. If it did not exist then, it is removed. Must be the only step.
    case rollback(to: SnapID)
    /// Output: the existing versions of the object, see `ObjectSnapshots`. This also works for a removed object that
    /// still has clones.
    case listSnaps

    /// Runs a method of an object class at the primary, as part of the request. EOPNOTSUPP when there is no such
    /// method, EINVAL when a built-in method changes objects and the call does not declare that. Output: the method's.
    case call(ClassCall)

    // Each of the following must be the only step of its request.
    /// Notifies all watchers of the object, and waits until all have acknowledged or the timeout has passed. Output:
    /// see `NotifyResult`.
    case notify(payload: Bytes, timeoutMilliseconds: UInt32)
    /// A watcher's reply to a notification.
    case acknowledge(notification: UInt64, cookie: UInt64, payload: Bytes)
    /// An operation on a placement group, not on an object: lists its objects after `after` in storage order. Output:
    /// array of names, then an optional object to continue from.
    case listObjects(after: ObjectID?, prefix: Bytes, limit: UInt32)
    /// An administrator's command to a placement group, alone in its request; answered in every state of the PG.
    case administer(PGCommand)

    /// True when the step changes the object, so that it must be ordered, logged and replicated.
    public var isWrite: Bool {
        switch self {
        case .read, .sparseRead, .stat, .getAttribute, .getAttributes, .getOmap, .listOmap, .listWatchers,
            .assertExists, .compareOmap, .compareAttribute, .compareExtent, .assertVersion, .assertUnwatched,
            .tryWhenFull, .notify,
            .acknowledge, .listObjects, .listSnaps, .administer:
            false
        case .create, .write, .append, .writeSame, .writeFull, .zero, .truncate, .remove, .setAttribute,
            .removeAttribute, .setOmap, .removeOmap, .removeOmapRange, .clearOmap, .watch, .unwatch, .rollback:
            true
        case .call(let call): call.changes
        }
    }

    /// True unless a client can be sure that the step only reads. Only the OSD knows whether a loaded method writes.
    package var mayWrite: Bool { if case .call = self { self != BlockOwnership.get } else { isWrite } }

    /// True when the step's outcome depends on the object's state, so that it must wait for writes in flight on the
    /// object.
    public var readsState: Bool {
        switch self {
        case .write, .append, .writeSame, .writeFull, .zero, .truncate, .setAttribute, .removeAttribute, .setOmap,
            .removeOmap, .removeOmapRange, .clearOmap, .create(exclusive: false), .tryWhenFull:
            false
        default:
            true
        }
    }
}

/// A client that watches an object: an entry of `listWatchers`.
public struct Watcher: Hashable, Sendable, WireRecord {
    public var client: UInt64
    public var cookie: UInt64
    /// The client's name for itself: `nbd@host:pid` or similar.
    public var name: String
    public var timeoutMilliseconds: UInt32

    public init(client: UInt64, cookie: UInt64, name: String, timeoutMilliseconds: UInt32) {
        self.client = client
        self.cookie = cookie
        self.name = name
        self.timeoutMilliseconds = timeoutMilliseconds
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        client = try fields.next(\.client)
        cookie = try fields.next(\.cookie)
        name = try fields.next(\.name, atMost: OperationLimits.clientName)
        timeoutMilliseconds = try fields.next(\.timeoutMilliseconds)
    }
}

/// The limits of a client's request.
public enum OperationLimits {
    /// The maximum number of steps of a request.
    public static let steps = 32
    /// The maximum number of bytes that one read may ask for: a whole object.
    public static let readSize: UInt32 = 32 << 20
    /// The maximum bytes of omap entries and attributes that one request may set, and of omap keys that it may remove.
    public static let metadataSize = 4 << 20
    /// The maximum bytes of omap entries that one request may get, not counting the end of its last listing. Together
    /// with `readSize`, this fits into a reply.
    public static let omapSize = 16 << 20
    /// The maximum number of bytes that a request with `tryWhenFull` may set on full OSDs.
    public static let sizeWhenFull = 4 << 10
    /// The maximum number of attributes of one object, and the maximum bytes of their names and values.
    public static let attributes = 1024
    public static let attributesSize = 1 << 20
    /// The maximum number of entries in one listing.
    public static let listing: UInt32 = 8192
    /// The maximum size in bytes of a client's name for itself.
    public static let clientName = 255
    /// The maximum size in bytes of a notification's payload, and of each reply to it.
    public static let notification = 64 << 10
    /// The maximum timeout of a notification, in milliseconds.
    public static let notifyMilliseconds: UInt32 = 300_000
    /// The maximum size in bytes of the names of an object class and of its method.
    public static let className = 255
    /// The maximum size in bytes of the input of an object class's method, and of its output.
    public static let classData = 4 << 20
    /// A comparison of bytes fails with this plus the offset of the first byte that differs. The value is MAX_ERRNO, as
    /// in librados.
    public static let mismatch: Int32 = 4095
    /// The maximum number of watchers of one object: with the longest names they fit into one attribute.
    public static let watchers = 200
}
