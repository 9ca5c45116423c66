/// The limits of what Ceph's clients send, in one place.
public enum CephLimits {
    /// Bytes of a frame before its sender has said who it is.
    public static let handshakeBytes = 16 << 10
    /// Bytes of a frame: a message with its data. More than is done, so that who asks for too much is told so: where the connection ends,
    /// clients ask for the same again.
    public static let frameBytes = 132 << 20
    /// Operations of one request: librbd asks for four of each snapshot of an image at a time.
    public static let operations = 4096
    /// Bytes of a name of an object, a namespace, a pool or an entity.
    public static let name = 4096
    /// Snapshots that the context of a write names.
    public static let snapshots = 65536
    /// Addresses by which one process is reached.
    public static let addresses = 16
    /// Things that a client subscribes to at a time.
    public static let subscriptions = 16
    /// Bytes of a command, and its parts.
    public static let command = 1 << 20
    /// Bytes of what a client shows to prove who it is.
    public static let proof = 8 << 10
    /// Ways to prove it, and to send frames, that a client names.
    public static let methods = 16
    /// Keys and ranges of keys that one operation names, and entries that it sets.
    public static let entries = 16384
}
