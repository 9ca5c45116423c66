import Protocol

/// The limits of a client of the cluster. The relations between them are checked when an `Objecter` is made.
public enum ClientLimits {
    /// A random id for a client instance or a watch. Programs that read JSON may keep no more than 53 bits.
    package static func randomNumber() -> UInt64 { UInt64.random(in: 1..<1 << 53) }
    /// The maximum size in bytes of a namespace's name. This leaves room for a separator and the longest image name.
    public static let namespaceBytes = 240
    /// The maximum number of a PG's requests that are in flight or wait for a primary; fewer while other PGs are
    /// busy. Further requests are queued. If the replies are lost, all of these are resent, and a PG must still
    /// remember each one that it has executed.
    public static let requestsInFlight = 2048
    /// Urgent requests allowed in addition to a full window, a few for each open image; one more fails with EAGAIN.
    public static let urgentRequests = 512
    /// The maximum bytes that a PG's requests in flight write or read; all PGs together stay below twice this. A
    /// PG's only request is sent whatever its size.
    public static let bytesInFlight = 256 << 20
    /// The maximum number of queued requests on a PG; one more fails with EAGAIN. The NBD server's own limits are far
    /// below.
    public static let requestsWaiting = 1 << 18
    /// The maximum number of requests of one administrative call (a removal, a listing) that are in flight at a time.
    public static let administrativeRequests = 32
    /// The delay in milliseconds before resending a request that an OSD refused with EAGAIN.
    public static let retryMilliseconds = 500
    /// Seconds after which an awaited request fails with a timeout.
    public static let administrativeSeconds: Int64 = 60
    /// Milliseconds for which a watch is valid after each renewal.
    public static let watchMilliseconds: UInt32 = 30_000
    /// How many notifications a watch remembers its replies to.
    public static let rememberedNotifications = 64
    /// Seconds that connecting to the monitors may take.
    public static let connectSeconds: Int64 = 30

    /// Stops the program when the limits contradict each other.
    static func assertConsistent() {
        precondition(bytesInFlight >= Int(OperationLimits.readSize), "the largest read must fit into what is in flight")
        precondition(
            requestsInFlight >= administrativeRequests, "an administrative call must fit into what is in flight")
        precondition(
            requestsInFlight + urgentRequests < PGLimits.logEntriesKept,
            "a group must remember all that is sent again")
        precondition(requestsWaiting >= requestsInFlight, "what waits its turn must hold a full window")
    }
}
