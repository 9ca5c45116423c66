import CRUSH
import ClusterMap
import Protocol
import Wire

/// Compares the disk of each OSD with those of the same class and hardware.
///
/// A disk is slow only if its latency and its service time are both far above the median. A long queue raises only the
/// latency. An idle disk among busy ones has only a longer service time. If most disks are slow, so is the median.
struct DiskComparison {
    private struct Group: Hashable {
        var deviceClass: String?
        var hardware: LatencyReport.Hardware
    }

    private struct Entry {
        var report: LatencyReport
        var group: Group
        /// The machine and the device, which several OSDs may share.
        var drive: [String]?
        var suspicion: Suspicion
        var isNew = true
    }

    private var entries: [OSDID: Entry] = [:]

    /// Below this latency in microseconds, no disk is slow. Healthy models of one class differ by a factor of 100.
    private static let minLatency: UInt32 = 30_000
    /// The factors at which a disk becomes slow, and stays slow.
    private static let factors: (onset: Double, lasting: Double) = (8, 3)
    /// A hard disk that seeks is a hundred times slower than one that streams, but stays below this service time.
    private static let seekTime = 20_000.0
    /// A sick disk that works on many requests at once has a moderate service time. Its latency must then be extreme.
    private static let parallel = (latency: 150_000.0, latencyFactor: 40.0, service: 3000.0, serviceFactor: 2.0)
    /// Large and parallel requests hide the service time. A disk is then slow if nearly all its requests take this long,
    /// although it has no more work than its peers.
    private static let loaded = (latency: 90_000.0, usualLatency: 45_000.0, serviceFactor: 2.0, workFactor: 2.0)
    private static let minGroupSize = 3

    subscript(osd: OSDID) -> Suspicion? { entries[osd]?.suspicion }

    mutating func record(_ report: LatencyReport, of statistics: OSDStatistics, in map: OSDMap) {
        let osd = statistics.id
        let drive = [statistics.machine ?? "", statistics.storeLocation?.device ?? ""]
        entries[osd] = Entry(
            report: report, group: Group(deviceClass: map.crush.device(osd)?.deviceClass, hardware: report.hardware),
            drive: drive.contains("") ? nil : drive,
            suspicion: self[osd] ?? Suspicion(wasSlow: map.osds[osd]?.slowStage != nil))
    }

    mutating func forget(_ osd: OSDID) { entries[osd] = nil }

    /// Judges the reports that have arrived since the last call.
    mutating func evaluate() {
        var groups: [Group: [LatencyReport.DiskTimes]] = [:]
        var workOfDrives: [[String]: Double] = [:]
        let usualWork = Dictionary(grouping: entries.values, by: \.group).mapValues {
            $0.map(\.report.work).sorted()[$0.count / 2]
        }
        for entry in entries.values {
            if let usual = entry.report.usual { groups[entry.group, default: []].append(usual) }
            if let drive = entry.drive, let times = entry.report.disk, times.latency >= Self.minLatency {
                workOfDrives[drive, default: 0] += Double(entry.report.work)
            }
        }
        let medians = groups.mapValues(Self.median)
        for (osd, entry) in entries where entry.isNew {
            let hasPeers = entry.suspicion.isSlow || groups[entry.group, default: []].count >= Self.minGroupSize
            let work = entry.drive.flatMap { workOfDrives[$0] }
            entries[osd]?.suspicion.add(
                Self.observe(
                    entry, hasPeers ? medians[entry.group] : nil, workOfDrive: work,
                    usualWork: usualWork[entry.group] ?? 0))
            entries[osd]?.isNew = false
        }
    }

    private static func median(_ all: [LatencyReport.DiskTimes]) -> LatencyReport.DiskTimes {
        let middle = (all.count - 1) / 2
        return .init(latency: all.map(\.latency).sorted()[middle], service: all.map(\.service).sorted()[middle])
    }

    private static func observe(
        _ entry: Entry, _ median: LatencyReport.DiskTimes?, workOfDrive: Double?, usualWork: UInt32
    )
        -> Suspicion.Observation
    {
        guard let times = entry.report.disk else { return .unclear }
        guard let median, times.latency >= minLatency else { return .fast }
        let factor = entry.suspicion.isSlow ? factors.lasting : factors.onset
        // An OSD also waits for the work of the other OSDs on its drive.
        let share = workOfDrive.map { Double(entry.report.work) / max($0, 1) } ?? 1
        let (latency, service) = (Double(times.latency), Double(times.service) * share),
            hardware = entry.report.hardware
        let minService = hardware.isRotational && !entry.suspicion.isSlow ? seekTime : 0
        let isSlow =
            latency >= factor * Double(median.latency) && service > max(minService, factor * Double(median.service))
        let isSlowInParallel =
            latency >= max(parallel.latency, parallel.latencyFactor * Double(median.latency))
            && service > max(parallel.service, parallel.serviceFactor * Double(median.service))
        let usual = Double(entry.report.usual?.latency ?? 0)
        let isSlowUnderLoad =
            latency >= loaded.latency && usual >= max(loaded.usualLatency, factor * Double(median.latency))
            && service > loaded.serviceFactor * Double(median.service)
            && workOfDrive ?? Double(entry.report.work) <= loaded.workFactor * Double(usualWork)
        // The peers may have reported the times of their journal devices.
        let isComparable = !(hardware.isRotational && hardware.hasSeparateJournal)
        guard isSlow || isComparable && (isSlowInParallel || isSlowUnderLoad) else { return .fast }
        return .slow(.disk(latency: times.latency, peers: median.latency))
    }
}
