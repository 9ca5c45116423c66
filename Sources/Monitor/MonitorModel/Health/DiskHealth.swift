import ClusterMap
import Protocol
import Wire

/// The health checks about the disks of OSDs.
struct DiskHealth {
    let view: ClusterView
    private var map: OSDMap { view.map }
    private var records: MonitorRecords { view.records }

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
            "OSD_TOO_MANY_REPAIRS", .warning, "Too many repaired reads on \(damaged.count) OSDs", damaged.count,
            damaged,
            for: osds.filter { records.repairs(of: $0).total > Self.repairWarningThreshold }.filling("ID")
        )
    }

    /// The wear in percent at which a drive should be replaced.
    private static let wearWarningThreshold: UInt64 = 90

    /// Reports drives that predict their failure, are worn, or have errors.
    func checkDrives(_ add: AddCheck) {
        typealias Drives = [(osd: OSDID, line: String)]
        var failing: Drives = [], worn: Drives = [], faulty: Drives = []
        for (osd, _) in map.osdsInOrder {
            guard let drive = records.drive(of: osd) else { continue }
            let names = [drive.model, drive.serial].compactMap(\.self).joined(separator: ", ")
            let subject =
                "\(osd)\(machineSuffix(of: osd)): its \(records.disk(of: osd))" + (names.isEmpty ? "" : " (\(names))")
            if drive.passed == false { failing.append((osd, "\(subject) fails its SMART assessment")) }
            if let wear = drive.wear, wear >= Self.wearWarningThreshold {
                worn.append((osd, "\(subject) has used \(wear) % of its endurance"))
            }
            if let errors = drive.errors, errors > 0 { faulty.append((osd, "\(subject) has \(errors) media errors")) }
        }
        func report(_ name: String, _ disk: String, _ drives: Drives) {
            add(
                name, .warning, "\(drives.count) osd(s) have \(disk)", drives.count, drives.map(\.line),
                for: drives.map(\.osd).filling("OSD"))
        }
        report("DEVICE_HEALTH", "a disk that expects to fail", failing)
        report("DEVICE_WORN", "a worn disk", worn)
        report("DEVICE_ERRORS", "a disk with media errors", faulty)
    }

    private func machineSuffix(of osd: OSDID) -> String { map.osds[osd]?.machine.map { Text.clean(" on \($0)") } ?? "" }
}
