import Protocol
import Wire

/// Finds the OSDs that stall repeatedly for seconds, as on a host that swaps. Their clients wait each time, although no
/// stall is long enough to mark them down.
struct StallTracker {
    private var entries: [OSDID: (lastReport: UInt64, suspicion: Suspicion)] = [:]

    /// A longer gap between two reports is a stall, if the OSD's own measurement agrees.
    private static let minGapMilliseconds: UInt64 = 1800
    private static let minPercent: UInt8 = 30
    /// The weight of one stall is capped, so a single stall never marks an OSD as slow.
    private static let maxSeconds: UInt64 = 6

    subscript(osd: OSDID) -> Suspicion? { entries[osd]?.suspicion }

    mutating func record(_ statistics: OSDStatistics, now: UInt64) {
        var (lastReport, suspicion) = entries[statistics.id] ?? (now, Suspicion(wasSlow: false))
        let percent = statistics.performance?.stallPercent ?? 0
        if percent < Self.minPercent {
            suspicion.add(.fast)
        } else if now - lastReport >= Self.minGapMilliseconds {
            for _ in 0..<min((now - lastReport) / 1000, Self.maxSeconds) {
                suspicion.add(.slow(.stalls(percent: percent)))
            }
        }
        entries[statistics.id] = (now, suspicion)
    }

    mutating func forget(_ osd: OSDID) { entries[osd] = nil }
}
