import Protocol
import RADOS
import Wire

/// The cluster functions that a store needs in addition to its pools.
package struct ClusterServices: Sendable {
    /// Free bytes in the data pool; nil if unknown.
    package var freeSpace: @Sendable () async -> UInt64? = { nil }
    /// The cluster's settings for clients.
    package var settings: @Sendable () async -> DaemonSettings = { DaemonSettings() }
    /// Returns when every gateway has called `invalidate` for the bucket, or its cache has expired.
    package var announce: @Sendable (_ bucket: Name) async throws(RADOSError) -> Void = { _ in }
    /// Reports to the cluster's health that a request has failed with an internal error.
    package var reportFailure: @Sendable (String) -> Void = { _ in }

    package init() {}
}
