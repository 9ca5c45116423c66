import ClusterMap
import Glibc
import Logging
import MapArchive
import Protocol
import Wire

/// An OSD's part in a rebuild of the monitors: connects `MapRecorder` and `GenerationFilter` with the archive's files.
struct MapArchiver {
    private let directory: ArchiveDirectory
    private var recorder: MapRecorder
    var filter: GenerationFilter
    private var hasWarned = false

    /// How long the OSD waits for an update that should be on disk before it goes on.
    private static let waitMilliseconds = 1000

    init(in path: String) {
        directory = ArchiveDirectory(in: path)
        recorder = MapRecorder(former: directory.readHead())
        filter = GenerationFilter(directory.readGeneration())
    }

    /// Stores the generation of rebuilt monitors. Returns why the OSD must stop; nil if it can follow them.
    func follow(_ generation: MonitorGeneration, hasMap: Bool) -> String? {
        do throws(OSDError) { try directory.write(generation) } catch { return error.description }
        return hasMap ? "the monitors were rebuilt in epoch \(generation.epoch): start this OSD again" : nil
    }

    /// Call this before the OSD applies the map. Returns why the OSD must stop instead.
    mutating func record(_ map: OSDMap, _ increment: OSDMap.Increment?, isServing: Bool) -> String? {
        guard recorder.record(map, increment, from: filter.generation) else {
            return
                "this OSD knows pools, PGs, OSDs or epochs that the rebuilt monitors lack. Its data is kept. Rebuild "
                + "them again from its maps: see docs/troubleshooting.md"
        }
        if isServing, recorder.isUrgent { flush() }
        return nil
    }

    /// Call this several times a second while the OSD serves.
    mutating func tick(_ logger: Logger) {
        let (update, failure) = (takeUpdate(isForced: false), directory.lastFailure)
        if update != nil { directory.write(update, waiting: 0) }
        if let failure, !hasWarned { logger.warning("the archive of maps waits for the next epoch: \(failure)") }
        hasWarned = failure != nil
    }

    mutating func flush() { directory.write(takeUpdate(isForced: true), waiting: Self.waitMilliseconds) }

    private mutating func takeUpdate(isForced: Bool) -> MapRecorder.Update? {
        recorder.takeUpdate(at: UInt64(max(0, time(nil))), of: filter.generation, isForced: isForced)
    }
}
