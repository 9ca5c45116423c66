import ClusterMap
import Protocol
import Wire

extension ClusterView {
    /// More repairs than this indicate a bad disk.
    private static let repairWarningThreshold: UInt64 = 10

    /// Reports disks that fail, hang or return wrong data, even if their OSDs are out.
    func checkDiskFaults(_ add: AddCheck) {
        let osds = map.osdsInOrder.map(\.id)
        let failed = osds.compactMap { osd in
            records.diskProblem(of: osd).map { "\(osd)\(machineSuffix(of: osd)): \($0)" }
        }
        add(
            "OSD_DISK_FAILED", .warning, "\(failed.count) osd(s) have a disk that failed or hangs", failed.count, failed
        )
        let damaged = osds.compactMap { osd -> String? in
            let count = records.repairs(of: osd).total
            guard count > Self.repairWarningThreshold else { return nil }
            return
                "\(osd)\(machineSuffix(of: osd)): its \(records.disk(of: osd)) had \(count) damaged copies, which were replaced"
        }
        add(
            "OSD_TOO_MANY_REPAIRS", .warning, "Too many repaired reads on \(damaged.count) OSDs", damaged.count, damaged
        )
    }

    /// The wear in percent at which a drive should be replaced.
    private static let wearWarningThreshold: UInt64 = 90

    /// Reports drives that predict their failure, are worn, or have errors.
    func checkDrives(_ add: AddCheck) {
        var failing: [String] = [], worn: [String] = [], faulty: [String] = []
        for (osd, _) in map.osdsInOrder {
            guard let drive = records.drive(of: osd) else { continue }
            let names = [drive.model, drive.serial].compactMap(\.self).joined(separator: ", ")
            let subject =
                "\(osd)\(machineSuffix(of: osd)): its \(records.disk(of: osd))" + (names.isEmpty ? "" : " (\(names))")
            if drive.passed == false { failing.append("\(subject) fails its SMART assessment") }
            if let wear = drive.wear, wear >= Self.wearWarningThreshold {
                worn.append("\(subject) has used \(wear) % of its endurance")
            }
            if let errors = drive.errors, errors > 0 { faulty.append("\(subject) has \(errors) media errors") }
        }
        add(
            "DEVICE_HEALTH", .warning, "\(failing.count) osd(s) have a disk that expects to fail", failing.count,
            failing)
        add("DEVICE_WORN", .warning, "\(worn.count) osd(s) have a worn disk", worn.count, worn)
        add("DEVICE_ERRORS", .warning, "\(faulty.count) osd(s) have a disk with media errors", faulty.count, faulty)
    }

    private func machineSuffix(of osd: OSDID) -> String { map.osds[osd]?.machine.map { Text.clean(" on \($0)") } ?? "" }
}
