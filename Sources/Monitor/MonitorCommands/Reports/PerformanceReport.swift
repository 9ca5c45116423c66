/// The reply to `osd perf`.
struct PerformanceReport: ReadableReport {
    struct Infos: Codable {
        var osdPerfInfos: [OSD]
    }

    struct OSD: Codable {
        /// The OSD's ID.
        var id: Int32
        var perfStats: Times
    }

    struct Times: Codable {
        /// Milliseconds until a write is on disk.
        var commitLatencyMs: UInt32
        /// Milliseconds until a write can be read.
        var applyLatencyMs: UInt32
        /// The latency in nanoseconds, if it is known; absent from monitors of earlier releases.
        var commitLatencyNs: UInt64?
        var applyLatencyNs: UInt64?
    }

    var osdstats: Infos
    /// Programs for Ceph wait until this is true.
    var pgReady: Bool? = true

    var text: String {
        TextFormat.table(
            [("osd", .right), ("commit_latency(ms)", .right), ("apply_latency(ms)", .right)],
            osdstats.osdPerfInfos.map {
                ["\($0.id)", "\($0.perfStats.commitLatencyMs)", "\($0.perfStats.applyLatencyMs)"]
            })
    }
}
