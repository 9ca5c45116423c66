import CRUSH
import ClusterMap
import CommandSupport
import Glibc
import Monitor
import OSD
import Reports
import Tasks
import Wire

extension HostDisks {
    /// How long an OSD may take to report its new size.
    private static let growthTimeout: Duration = .seconds(60)

    /// `nacre disk check`: uses the space of disks that have grown, and reports the health of all. A disk that fails does
    /// not keep the others from being checked.
    package func check() async throws(CommandError) {
        let map = try await fetchNewestMap()
        var failure: CommandError?
        for var disk in try await localDisks() {
            disk.osds = disk.osds.filter(map.isRegistered)
            // Skip a missing disk: its empty mount point would resolve to the system disk.
            guard let first = disk.osds.first, access("\(directory)/\(first.name)/block", F_OK) == 0,
                let device = SysfsDevice(holding: "\(directory)/\(first.name)")
            else { continue }
            do throws(CommandError) {
                if map.supports(.diskHealth) { try await reportDriveHealth(device, of: disk) }
                if map.isUp(first.id) { try await grow(device, of: disk) }
            } catch {
                failure = failure ?? CommandError(errno: error.errno, "\(disk.title): \(error)")
            }
        }
        if let refusal = map.level.refusal(of: .diskHealth) { printMessage(refusal) }
        if let failure { throw failure }
    }

    private func reportDriveHealth(_ device: SysfsDevice, of disk: LocalDisk) async throws(CommandError) {
        var report = try await blocking { () throws(CommandError) in DriveReport(of: "/dev/\(device.drive.name)") }
        report.isEncrypted = device.isEncrypted
        for osd in disk.osds {
            try await administration.send(
                "disk report", ["ids": "\(osd.id)", "uuid": "\(osd.store)"], input: report.json())
        }
    }

    private func grow(_ device: SysfsDevice, of disk: LocalDisk) async throws(CommandError) {
        let lock = try lockDiskList()
        defer { withExtendedLifetime(lock) {} }
        let disks = try OSDDisks(in: directory)
        guard let kind = disks.disks[disk.name]?.kind, let id = kind.id, let raw = disks.device(of: disk.name) else {
            return
        }
        // The header of an encrypted disk takes 16 MiB.
        if kind.isEncrypted, let size = SysfsDevice(node: raw.path)?.bytes, size > device.bytes + (32 << 20) {
            try EncryptedDisk.resize(id, key: try await keys.key(of: id))
        }
        let fileSystem = kind.isEncrypted ? EncryptedDisk.decryptedDevice(of: id) : raw
        guard fileSystem.hasGrown, let oldSize = fileSystem.fileSystemSize, let newSize = fileSystem.size else {
            return
        }
        guard disks.osds(on: disk.name).isEmpty, let osd = disk.osds.first?.id else {
            return printMessage("\(raw.path) has grown, but the OSDs of a shared disk keep their size: replace it")
        }
        guard let before = try await capacity(of: osd), before > 0 else { return }
        try fileSystem.growFileSystem(marking: kind.isEncrypted ? nil : id)
        let poller = Poller(every: .seconds(1), timeout: Self.growthTimeout)
        repeat {
            // The OSD may report its capacity in the middle of the resize. So the report only confirms that the OSD
            // grows, and the file system's size determines the weight.
            if let after = try await capacity(of: osd), after > before + (64 << 20) {
                return try await scaleWeight(of: osd, by: Double(newSize) / Double(oldSize), size: newSize)
            }
        } while try await poller.wait()
        printMessage("\(raw.path) has grown, but \(osd) was created with a fixed --capacity")
    }

    private func capacity(of osd: OSDID) async throws(CommandError) -> UInt64? {
        let lines: [DiskLine] = try await administration.report("disk ls")
        return lines.first { $0.osd == osd.rawValue }?.bytes
    }

    /// Scales the OSD's weight, so that a manually chosen weight stays proportional to the disk's size.
    private func scaleWeight(of osd: OSDID, by factor: Double, size: UInt64) async throws(CommandError) {
        guard let before = try await fetchNewestMap().crush.weight(of: osd) else { return }
        let weight = TextFormat.decimal(Double(before.rawValue) / Double(CRUSHWeight.one.rawValue) * factor, 6)
        _ = try await administration.sendChange("osd crush reweight", ["name": "\(osd)", "weight": weight])
        printMessage("\(osd) has grown to \(TextFormat.bytes(size)), and has the weight \(weight)")
    }
}

extension CRUSHMap {
    func weight(of osd: OSDID) -> CRUSHWeight? {
        parents(of: ItemID(osd)).first?.items.first { $0.id == ItemID(osd) }?.weight
    }
}
