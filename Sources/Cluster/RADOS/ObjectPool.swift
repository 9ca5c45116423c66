import Glibc
import Protocol
import Wire

/// A pool as administrative code uses it: one compound request at a time, awaited. Metadata operations are written
/// against this protocol, so that tests can provide their own objects.
///
/// If the caller of a request is cancelled, the request is not withdrawn: it may still be executed.
public protocol ObjectPool: AnyObject, Sendable {
    /// The pool's name, for messages.
    var name: Name { get }
    /// The pool's number.
    var id: PoolID { get }
    /// The namespace through which the pool is accessed; empty for the default one.
    var namespace: Name { get }
    /// The cluster's format level.
    var level: FormatLevel { get async }
    /// Another pool of the cluster, accessed through a namespace. Throws ENOENT when there is no such pool.
    func neighbour(_ id: PoolID, namespace: Name) async throws(RADOSError) -> any ObjectPool
    /// The ID of the pool with this name. Throws ENOENT when there is none.
    func number(ofPool name: Name) async throws(RADOSError) -> PoolID
    /// The current number of placement groups of the pool.
    func groupCount() async throws(RADOSError) -> UInt32
    /// Executes the steps atomically. Returns their outputs. If a change was resent and had already been executed, the
    /// outputs are empty, so do not use outputs of requests that change something.
    @discardableResult
    func perform(
        _ steps: [ObjectOperation], on object: ObjectName, in scope: SnapshotScope
    ) async throws(RADOSError) -> [Bytes]
    /// Lists objects from `position` on whose names begin with `prefix`, at most `OperationLimits.listing`; a page may
    /// be empty although more follow. Lists only objects that exist at `snap`; for `.none`, those that exist now or at
    /// any snapshot, which OSDs support from `FormatLevel` 2 on. If the pool's PGs change meanwhile, some objects may
    /// be listed twice.
    func list(
        from position: ListingPosition, prefix: Bytes, at snap: SnapID
    ) async throws(RADOSError) -> ObjectListing
    /// Like `list` at `.none`, but may leave out the objects that have not changed since the oldest of `snaps`. Fails with
    /// ESTALE if one of them is removed. From `FormatLevel` 12 on, the time for the objects of an image follows the changes.
    func list(
        from position: ListingPosition, prefix: Bytes, changedSince snaps: SnapContext
    ) async throws(RADOSError) -> ObjectListing
    /// Asks the monitors to allocate a snapshot ID. The ID is durable when this returns.
    func createSnapshot() async throws(RADOSError) -> SnapID
    /// Asks the monitors to delete a snapshot; OSDs then trim its clones. Deleting a snapshot again is not an error.
    func removeSnapshot(_ snap: SnapID) async throws(RADOSError)
    /// The id of this client instance, as recorded in watches and locks.
    func client() async throws(RADOSError) -> UInt64
    /// Asks the monitors to blocklist a client instance for some time. An OSD executes any later request through this
    /// pool only once it enforces the blocklist, and so after that client's last request.
    func blocklist(_ client: UInt64, seconds: UInt64) async throws(RADOSError)
    /// Whether the latest known map blocklists a client instance.
    func isBlocklisted(_ client: UInt64) async -> Bool
}

extension ObjectPool {
    /// The default is the format level of the first release.
    public var level: FormatLevel { get async { .oldest } }

    /// The default knows of no blocklist.
    public func isBlocklisted(_ client: UInt64) async -> Bool { false }

    /// The default leaves out nothing.
    public func list(
        from position: ListingPosition, prefix: Bytes, changedSince snaps: SnapContext
    ) async throws(RADOSError) -> ObjectListing {
        try await list(from: position, prefix: prefix, at: .none)
    }

    /// Executes the steps atomically on an object without snapshots.
    @discardableResult
    public func perform(_ steps: [ObjectOperation], on object: ObjectName) async throws(RADOSError) -> [Bytes] {
        try await perform(steps, on: object, in: .head)
    }

    /// Lists the objects that exist now.
    public func list(from position: ListingPosition, prefix: Bytes) async throws(RADOSError) -> ObjectListing {
        try await list(from: position, prefix: prefix, at: .head)
    }
}

/// Why the cluster did not execute a request.
public struct RADOSError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The positive errno.
    public let errno: Int32
    /// One line that names the object of the error and what to do.
    public let description: String
    /// True if the error is an OSD's reply; false if the request was never executed: the pool is gone, or the cluster
    /// cannot be reached.
    public let isAnswer: Bool

    /// A failure with `errno` and a one-line message.
    public init(errno: Int32, _ description: String, isAnswer: Bool = false) {
        self.errno = errno
        self.description = description
        self.isAnswer = isAnswer
    }
}

extension RADOSError {
    /// The meaning of an errno from an OSD, in one line.
    package static func text(_ errno: Int32) -> String {
        if errno == Errno.blocklisted {
            return "this client was blocklisted and can no longer send requests: restart it"
        }
        if errno >= OperationLimits.mismatch {
            return "the object's bytes differ from what was expected at offset \(errno - OperationLimits.mismatch)"
        }
        return String(cString: strerror(errno))
    }
}

extension OperationReply {
    /// True if the reply comes from an OSD; false if the request was never executed: the pool is gone, or too many
    /// requests waited.
    @inlinable
    public var isAnswer: Bool { number != 0 }
}
