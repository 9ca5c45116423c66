import ClusterMap
import ObjectStore
import PlacementGroup
import Protocol
import Wire

/// What an OSD has done since it started, in counts that do not depend on the machine or on its load.
package struct WorkReport: Sendable, CustomStringConvertible {
    private let requests: UInt64
    private let store: StoreCounters
    /// These two show whether work is left that a client has caused.
    private let epoch: Epoch
    private let snapshotsToTrim: UInt64

    init(of osd: OSDCore<some OSDEnvironment>) {
        (requests, store, epoch) = (osd.pace.requests, osd.environment.store.counters, osd.epoch)
        snapshotsToTrim = osd.hosted.all.reduce(0) { $0 + $1.backlog(of: .trimming) }
    }

    package var description: String {
        "\(requests) requests, \(store.scannedObjectKeys) keys of objects, \(store.scannedOmapKeys) keys of omaps; "
            + "epoch \(epoch.rawValue), \(snapshotsToTrim) snapshots to trim"
    }
}
