/// The cluster's error codes. They are Linux errno values, defined here so that cores need no system header.
public enum Errno {
    /// Not allowed, even if the caller asks again.
    public static let notPermitted: Int32 = 1
    /// No such pool, object or image.
    public static let noEntry: Int32 = 2
    /// ENOEXEC: the object is not of the expected kind.
    public static let notExecutable: Int32 = 8
    /// EBADF: the id belongs to something else.
    public static let badDescriptor: Int32 = 9
    /// The client has withdrawn the request.
    package static let interrupted: Int32 = 4
    /// The data could not be read or stored.
    public static let inputOutput: Int32 = 5
    /// Too many requests are waiting.
    public static let tryAgain: Int32 = 11
    /// No access with that key, or without one.
    public static let accessDenied: Int32 = 13
    /// In use.
    public static let busy: Int32 = 16
    /// Exists already.
    public static let exists: Int32 = 17
    /// Invalid argument.
    public static let invalid: Int32 = 22
    /// EFBIG: more than an object or a reply may have.
    public static let tooLarge: Int32 = 27
    /// No space.
    public static let noSpace: Int32 = 28
    /// Read-only.
    public static let readOnly: Int32 = 30
    /// EMLINK: the item is still referenced.
    public static let tooManyLinks: Int32 = 31
    /// A number is out of range.
    public static let range: Int32 = 34
    /// The name has too many bytes.
    public static let nameTooLong: Int32 = 36
    /// ENOSYS: not implemented.
    public static let notImplemented: Int32 = 38
    /// Not empty.
    public static let notEmpty: Int32 = 39
    /// No attribute or lock of this name.
    public static let noData: Int32 = 61
    /// The object is older than the requested version.
    public static let overflow: Int32 = 75
    /// Not supported.
    public static let notSupported: Int32 = 95
    /// ERESTART: the writer's snapshots are older than the object's.
    package static let oldSnapshots: Int32 = 85
    /// ENOBUFS: see `RequestDialect.waitsForSpace`. Never sent to a client.
    package static let awaitsSpace: Int32 = 105
    /// No such watch.
    public static let notConnected: Int32 = 107
    /// ESHUTDOWN: this client instance is blocklisted.
    public static let blocklisted: Int32 = 108
    /// No reply in time.
    public static let timedOut: Int32 = 110
    /// ESTALE: a snapshot that no longer exists.
    public static let stale: Int32 = 116
    /// EDQUOT: a quota is reached.
    public static let quota: Int32 = 122
    /// A guard of a compound request did not hold.
    public static let canceled: Int32 = 125
}
