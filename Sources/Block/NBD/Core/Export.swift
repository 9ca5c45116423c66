import NIOCore
import Wire

/// A disk that clients can use: what the server knows of an RBD image.
///
/// An export is confined to its event loop, or to that of its server if it has none of its own. Operations are called
/// there, and must be answered there. One export may serve several connections at once. `Sendable` is required only so
/// that a directory can pass it on; a class declares `@unchecked Sendable` and relies on that confinement.
///
/// Operations are called in the order in which requests arrived, over all connections of the export. **The export must
/// keep that order where requests overlap.** When a connection fails and a client repeats a write on a new connection,
/// the export got the first copy first, so this copy can never be applied after the second one. The server does its
/// part by giving the export nothing from a connection after `connectionLost`.
///
/// Offsets and lengths are in bytes, within `size` at the time of the call, and multiples of `blockSizes.minimum`.
/// Every operation is answered exactly once through its `PendingReply`, immediately or later. A write (or trim, or
/// zeroes) may be answered before it is durable only when `fua` is false.
public protocol Export: AnyObject, Sendable {
    /// The event loop that serves all connections of this export; nil for the server's loop. Readable from any thread.
    var loop: (any EventLoop)? { get }
    /// The description that clients get.
    var description: ExportDescription { get }
    /// Present size in bytes. It may change while clients are connected: every request is checked against the present
    /// value.
    var size: UInt64 { get }

    /// Reads exactly `length` bytes (at least 1, at most `Limits.payloadBytes`). Zeros in the reply need not be in
    /// memory.
    func read(offset: UInt64, length: Int, reply: PendingReply)
    /// Stores `data` (at most `Limits.payloadBytes`, at least 1 byte). With `fua`, the reply means that the data is
    /// durable.
    func write(offset: UInt64, data: Bytes, fua: Bool, reply: PendingReply)
    /// The reply means that every write acknowledged before this call, on any connection, is durable.
    func flush(reply: PendingReply)
    /// Discards a range, whose contents are then undefined. The range may be as long as the export.
    func trim(offset: UInt64, length: UInt64, fua: Bool, reply: PendingReply)
    /// Makes a range read as zeros. The range may be as long as the export.
    func writeZeroes(offset: UInt64, length: UInt64, options: ZeroOptions, reply: PendingReply)

    /// Reports the block status of a range of up to 2⁶⁴ − 1 bytes in `context`, which is one of those in the
    /// description. The reply begins at `offset`, has at least one extent, and may end early. With `isOne`, only the
    /// first extent is used.
    func status(of context: ExportContext, offset: UInt64, length: UInt64, isOne: Bool, reply: StatusReply)

    /// Called when a client begins to use the export. Exactly one call of `left` follows.
    func joined(by client: ExportClient)
    /// The client no longer uses the export.
    func left(by client: ExportClient)
    /// Called when a connection sends its first modifying request. `writerLeft` is called once when that connection has
    /// ended.
    func writerJoined()
    func writerLeft()

    /// Called when a connection ends without a disconnect request, and never after an orderly disconnect. No more
    /// requests will come from it. Its pending operations continue and must still be answered, but the replies are
    /// dropped. `hasAsked` is false if the connection never sent a request.
    func connectionLost(_ connection: ConnectionID, hasAsked: Bool)
}

extension Export {
    public var loop: (any EventLoop)? { nil }
    public func joined(by client: ExportClient) {}
    public func left(by client: ExportClient) {}
    public func writerJoined() {}
    public func writerLeft() {}
}

/// A part of a read's result.
public enum ReadPart: Hashable, Sendable {
    /// These bytes.
    case data(Bytes)
    /// This many zeros, which are not in memory.
    case zeroes(Int)

    /// The length of the part in bytes.
    public var count: Int {
        switch self {
        case .data(let data): data.count
        case .zeroes(let count): count
        }
    }
}

/// The status that a context reports for one part of an export ("Metadata querying").
public struct StatusExtent: Hashable, Sendable {
    /// Bytes, at least 1.
    public var length: UInt64
    /// The flags, whose meaning depends on the context. Clients without extended headers get only 32 bits.
    public var flags: UInt64

    public init(length: UInt64, flags: UInt64) {
        self.length = length
        self.flags = flags
    }

    /// In the context `ExportContext.allocationName`: nothing is stored there, so a write may find no space.
    public static let hole: UInt64 = 1 << 0
    /// In the context `ExportContext.allocationName`: the extent reads as zeros.
    public static let zero: UInt64 = 1 << 1
}

/// How to write zeroes.
public struct ZeroOptions: OptionSet, Sendable {
    public let rawValue: UInt8
    public init(rawValue: UInt8) { self.rawValue = rawValue }
    /// The reply means that the zeros are durable.
    public static let durable = ZeroOptions(rawValue: 1 << 0)
    /// The range must stay provisioned, so that later writes there cannot run out of space.
    public static let noHole = ZeroOptions(rawValue: 1 << 1)
    /// Fail with `.notSupported`, and immediately, if this would be no faster than writing. Only with
    /// `ExportFeatures.fastZero`.
    public static let fast = ZeroOptions(rawValue: 1 << 2)
}

/// What an export can do beyond reading, writing and flushing.
public struct ExportFeatures: OptionSet, Hashable, Sendable {
    public let rawValue: UInt8
    public init(rawValue: UInt8) { self.rawValue = rawValue }
    /// `trim` may be called.
    public static let trim = ExportFeatures(rawValue: 1 << 0)
    /// `writeZeroes` may be called.
    public static let writeZeroes = ExportFeatures(rawValue: 1 << 1)
    /// `writeZeroes` understands `ZeroOptions.fast`.
    public static let fastZero = ExportFeatures(rawValue: 1 << 2)
    /// All connections see the same disk: writes acknowledged on one are seen by all, and a flush on one covers all.
    public static let multipleConnections = ExportFeatures(rawValue: 1 << 3)
}

/// Block sizes in bytes as reported to clients (NBD_INFO_BLOCK_SIZE); the maximum is always `Limits.payloadBytes`.
public struct BlockSizes: Hashable, Sendable {
    /// Offsets and lengths must be multiples of this; otherwise a request gets EINVAL.
    public let minimum: UInt32
    /// The most efficient size.
    public let preferred: UInt32

    /// Both sizes must be powers of two. `minimum` is at most 64 KiB and at most `preferred`, which is at most 32 MiB.
    public init(minimum: UInt32 = 1, preferred: UInt32 = 4096) {
        precondition(
            minimum.nonzeroBitCount == 1 && preferred.nonzeroBitCount == 1 && minimum <= 65536
                && minimum <= preferred && preferred >= 512 && preferred <= Limits.payloadBytes,
            "block sizes \(minimum), \(preferred)")
        self.minimum = minimum
        self.preferred = preferred
    }
}

/// A connection of one server; ids are never reused.
public struct ConnectionID: Hashable, Sendable, CustomStringConvertible {
    /// Counted from 1 by each server.
    public let rawValue: UInt64
    public init(_ rawValue: UInt64) { self.rawValue = rawValue }
    /// The connection's name in messages.
    public var description: String { "connection \(rawValue)" }
}

/// Why an operation failed, as reported to clients ("Error values").
public enum IOFailure: UInt32, Error, Sendable {
    /// EPERM: the export is read-only, or this server has lost the right to write to it.
    case notPermitted = 1
    /// EIO: the data could not be read or stored.
    case inputOutput = 5
    /// ENOMEM: a resource other than space is short.
    case outOfMemory = 12
    /// EINVAL: the request is invalid for this export.
    case invalid = 22
    /// ENOSPC: no space, also a write past the end.
    case noSpace = 28
    /// EOVERFLOW: the request exceeds the maximum payload size.
    case overflow = 75
    /// ENOTSUP: only as the reply to `ZeroOptions.fast`.
    case notSupported = 95
    /// ESHUTDOWN: the export is going away. Clients pass this on as an I/O error. So a server that is only being
    /// restarted closes its connections instead: clients then reconnect and repeat their requests.
    case shutdown = 108

    /// The error message that a client may show.
    var text: String {
        switch self {
        case .notPermitted: "the disk is read-only, or another host has taken it over"
        case .inputOutput: "the data cannot be read or stored"
        case .outOfMemory: "the server is short of memory"
        case .invalid: "the request is invalid for this disk"
        case .noSpace: "no space is left, or the request is past the end of the disk"
        case .overflow: "the request is too long"
        case .notSupported: "this would be no faster than writing"
        case .shutdown: "the server is stopping"
        }
    }
}
