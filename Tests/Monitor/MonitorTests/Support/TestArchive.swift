import ClusterMap
import MapArchive
import Monitor
import Testing
import Wire

/// The archive of an OSD, with its files in memory.
struct TestArchive {
    private(set) var recorder: MapRecorder
    private(set) var historyFile = Bytes.empty
    private(set) var newestFile = Bytes.empty
    private var map: OSDMap?

    /// The archive of a new process. `former` is that of the previous one.
    init(after former: TestArchive? = nil) throws {
        recorder = MapRecorder(former: try former.map { try ArchiveHead(file: $0.newestFile) })
    }

    /// Records the monitor's epochs that it lacks. False if the OSD would stop.
    mutating func receive(from world: World) throws -> Bool {
        while map?.epoch != world.map.epoch {
            let increment = try map.map { try OSDMap.Increment(decoding: try world.log.increment($0.epoch.next)) }
            let next = try increment.flatMap { try map?.applying($0) } ?? OSDMap(decoding: world.firstMap())
            guard recorder.record(next, increment, from: world.core.records.generation) else { return false }
            map = next
        }
        return true
    }

    /// Receives the monitor's epochs, and stores them.
    mutating func follow(_ world: World) throws {
        let fits = try receive(from: world)
        #expect(fits)
        guard let update = recorder.takeUpdate(at: world.wallSeconds, of: world.core.records.generation, isForced: true)
        else { return }
        (historyFile, newestFile) = (Bytes(joining: [historyFile] + update.frames), update.head.file)
    }

    var history: MapHistory { get throws { try MapHistory(history: historyFile, newest: newestFile) } }
}
