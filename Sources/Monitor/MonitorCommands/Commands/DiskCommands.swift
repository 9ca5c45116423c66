import ArgumentParser
import CRUSH
import ClusterMap
import ClusterState
import Glibc
import Wire

/// The monitors' part of `nacre disk …`.
enum DiskCommands {
    struct List: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "disk ls", "Show the disks of all OSDs, with their space, model, serial number and health.",
            aliases: ["list"])
        @Argument(help: "Only the disks of this host.") var host: String?
        static let wire: WireFields = ["host": .nonEmpty]
        func text(_ disks: [DiskLine]) -> String { disks.table }

        func reply(_ view: ClusterView) throws(CommandFailure) -> [DiskLine] {
            let osds = if let host { try view.existingHost(host).osds } else { view.map.osds.keys.sorted() }
            return osds.compactMap(view.diskLine).sorted { ($0.host, $0.osd) < ($1.host, $1.osd) }
        }
    }

    /// Stores a host's report on the drive of an OSD. The input is a `DriveReport`.
    struct ReceiveReport: ChangeHandler {
        var osd: String
        var uuid: String
        var input = CommandInput()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try draft.require(.diskHealth)
            let osd = try OSDID(only: osd)
            // The number may belong to another disk by now.
            guard try draft.map.existing(osd).uuid == UniqueID(uuid) else {
                throw CommandFailure(ENOENT, "\(osd) is on another disk")
            }
            guard var drive = try? DriveReport(json: input.bytes) else {
                throw CommandFailure(EINVAL, "the report of the disk cannot be read")
            }
            (drive.model, drive.serial) = (drive.model.map { Text.short($0) }, drive.serial.map { Text.short($0) })
            // A failing drive may stop answering queries, so keep the values that it reported earlier.
            let known = draft.records.drive(of: osd)
            if drive != known, drive.serial != nil || known?.serial == nil {
                draft.setRecord(MonitorRecords.driveKey(osd), to: drive.json())
            }
            return ""
        }
    }

    /// Moves all data off OSDs for good, unless the others cannot hold it. Their weight becomes 0, too. Otherwise their
    /// removal would change the weight of their host, and move data again.
    struct Drain: ChangeHandler {
        static let needsCounts = true
        var osds: [String]

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let osds = try OSDID.list(osds), names = osds.map(\.description).joined(separator: ", ")
            var crush = draft.map.crush
            for osd in osds {
                var record = try draft.map.existing(osd)
                (record.reweight, record.keptReweight) = (0, nil)
                if record != draft.map.osds[osd] { draft.set(osd, record) }
                do throws(CRUSHError) { if crush.contains(osd) { try crush.reweight(osd, to: .zero) } } catch {
                    throw CommandFailure(EINVAL, "\(osd) cannot be drained: \(error)")
                }
            }
            let remaining = DrainCapacity(
                without: Set(osds), called: names,
                remedy: "add a disk of a similar size first, or use `nacre disk replace`", crush: crush, view)
            try remaining.requireDownOSDsReplaceable()
            try remaining.requireEnoughCapacity()
            draft.setCRUSH(crush)
            return "\(remaining.giveUpKeptPools(&draft))marked out \(names)"
        }
    }
}

extension ClusterView {
    func diskLine(_ osd: OSDID) -> DiskLine? {
        guard let record = map.osds[osd] else { return nil }
        let location = records.storeLocation(of: osd), drive = records.drive(of: osd)
        let reported = record.isUp ? watch.reports[osd]?.statistics : nil
        let state =
            if records.diskFault(of: osd) != nil {
                "failed"
            } else if record.slowStage == .setAside,
                isConnected(OSDIncarnation(id: osd, incarnation: record.incarnation))
            {
                "set-aside"
            } else if !record.isUp {
                "down"
            } else {
                drive?.passed == false ? "failing" : record.isIn ? "up" : "out"
            }
        return DiskLine(
            host: record.machine ?? "", osd: osd.rawValue, state: state,
            device: location.map { $0.device.isEmpty ? $0.directory : $0.devicePath },
            deviceClass: map.crush.device(osd)?.deviceClass, bytes: reported?.capacity, bytesUsed: reported?.used,
            encrypted: drive?.isEncrypted, model: drive?.model, serial: drive?.serial, smartPassed: drive?.passed,
            wearPercent: drive?.wear, mediaErrors: drive?.errors, repairs: records.repairs(of: osd).total)
    }
}
