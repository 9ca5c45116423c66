import ClusterMap
import Protocol
import Wire

extension ClusterView {
    /// Warns about writes that take long, and says what they wait for.
    func checkSlowWrites(_ add: AddCheck) {
        var (writes, oldest): (UInt64, UInt32) = (0, 0)
        var lines: [String] = []
        for (id, record) in map.osdsInOrder where record.isUp {
            guard let reported = watch.reports[id]?.statistics, reported.slowWrites > 0 else { continue }
            writes += UInt64(reported.slowWrites)
            oldest = max(oldest, reported.oldestWrite)
            lines.append(
                "\(id) has \(reported.slowWrites) slow ops, oldest one blocked for \(reported.oldestWrite) sec")
            for write in reported.performance?.slowWrites ?? [] where !write.waitingFor.isEmpty {
                let others = write.waitingFor.map { "\($0)\(deviceSuffix(of: $0))" }.joined(separator: ", ")
                lines.append("pg \(write.group) on \(id): a write waits \(write.seconds) sec for the disk of \(others)")
            }
        }
        add(
            "SLOW_OPS", .warning, "\(writes) slow ops, oldest one blocked for \(oldest) sec", Int(clamping: writes),
            lines)
    }

    private func deviceSuffix(of osd: OSDID) -> String {
        records.storeLocation(of: osd).flatMap { $0.device.isEmpty ? nil : Text.clean(" (\($0.devicePath))") } ?? ""
    }

    /// Warns about OSDs that are much slower than the others, even if no request is waiting for them.
    func checkSlowOSDs(_ add: AddCheck) {
        let slow = slowOSDs.map(\.why)
        add("OSD_SLOW", .warning, "\(slow.count) slow osd(s)", slow.count, slow)
    }

    /// The slow OSDs, each with the reason.
    package var slowOSDs: [(id: OSDID, why: String)] {
        let paces = map.osdsInOrder.compactMap { id, record -> (id: OSDID, reported: OSDPerformance)? in
            guard record.isUp, let reported = watch.reports[id]?.statistics.performance else { return nil }
            return (id, reported)
        }
        let times = paces.map(\.reported.commitMilliseconds).sorted()
        guard !times.isEmpty else { return [] }
        let usual = times[(times.count - 1) / 2]
        return paces.compactMap { id, reported -> (id: OSDID, why: String)? in
            if reported.stallPercent >= SlowOSD.stallPercent {
                return (
                    id,
                    "\(id) stood still for \(reported.stallPercent) % of the last seconds: its machine is overloaded, or its "
                        + "disk holds it up"
                )
            }
            guard reported.commitMilliseconds >= SlowOSD.milliseconds,
                UInt64(reported.commitMilliseconds) >= UInt64(usual) * SlowOSD.slowdownFactor
            else { return nil }
            return (
                id,
                "\(id) takes \(reported.commitMilliseconds) ms for a write, others \(usual) ms: check its \(records.disk(of: id))"
            )
        }
    }
}

/// The thresholds at which health reports an OSD as slow.
private enum SlowOSD {
    /// The percentage of time in which the OSD was stalled.
    static let stallPercent: UInt8 = 50
    /// The commit latency in milliseconds, and its ratio to that of other OSDs.
    static let milliseconds: UInt32 = 500
    static let slowdownFactor: UInt64 = 10
}
