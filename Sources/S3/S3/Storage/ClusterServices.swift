import Protocol
import RADOS
import Wire

/// What a store needs from the cluster beside its pools.
package struct ClusterServices: Sendable {
    /// Free bytes in the data pool; nil if unknown.
    package var freeSpace: @Sendable () async -> UInt64? = { nil }
    /// The cluster's settings for clients.
    package var settings: @Sendable () async -> DaemonSettings = { DaemonSettings() }
    /// Returns when every gateway has called `invalidate` for the bucket, or its cache has expired.
    package var announce: @Sendable (_ bucket: Name) async throws(RADOSError) -> Void = { _ in }
    /// Tells health of a request that has failed through no fault of its client.
    package var noteFailure: @Sendable (String) -> Void = { _ in }

    package init() {}
}
