import ClusterMap
import CommandSupport
import Commands
import Glibc
import RADOS
import Reports
import Tasks
import Wire

extension HostDisks {
    /// `nacre disk rm`. With `wipes`, the disk is overwritten afterwards, and its key is deleted.
    package func remove(_ text: String, wipes: Bool) async throws(CommandError) {
        let disk = try await findDisk(text)
        guard !(wipes && disk.isAbsent) else {
            throw CommandError(
                errno: ENODEV, "the disk of \(disk.title) is not in use here: add it first, or leave out --wipe")
        }
        try await drain(disk)
        try await removeWhenDrained(disk, wipes: wipes)
    }

    /// `nacre disk eject`: releases a disk whose OSDs stay in the cluster.
    package func eject(_ text: String) async throws(CommandError) {
        let disk = try await findDisk(text, mayBeAbsent: false), map = try await fetchNewestMap()
        guard try OSDDisks(in: directory).disks[disk.name]?.kind.id != nil else {
            throw CommandError(
                errno: EINVAL, "\(disk.title) is in a directory, and only devices can move: use `nacre disk rm`")
        }
        let running = disk.osds.filter {
            map.isRegistered($0) && map.isUp($0.id) && map.osds[$0.id]?.machine == HostName.current
        }
        if !running.isEmpty {
            _ = try await administration.sendChange("osd ok-to-stop", ["ids": Self.formatOSDList(running.map(\.id))])
        }
        try await stopOSDs(disk)
        let paths = try await unmountAndForget(disk, wipes: false)
        printMessage(
            "\(paths.isEmpty ? "the disk" : paths.joined(separator: " and ")) can be pulled; "
                + "`nacre disk add` on any host starts \(disk.title) again")
    }

    static func formatOSDList(_ osds: [OSDID]) -> String { osds.map { "\($0.rawValue)" }.joined(separator: " ") }

    /// The disk's OSDs that are still in the cluster. Throws if one of them has moved to another host.
    func registeredOSDs(of disk: LocalDisk) async throws(CommandError) -> [OSDID] {
        let map = try await fetchNewestMap(), osds = disk.osds.filter(map.isRegistered).map(\.id)
        let isHere = try OSDDisks(in: directory).currentPath(of: disk.name) != nil
        for osd in osds where map.isUp(osd) || !isHere {
            guard let machine = map.osds[osd]?.machine, machine != HostName.current else { continue }
            throw CommandError(
                errno: EBUSY, "\(osd) belongs to \(machine) now: `nacre disk eject \(osd)` only forgets it here")
        }
        return osds
    }

    func drain(_ disk: LocalDisk) async throws(CommandError) {
        let osds = try await registeredOSDs(of: disk)
        if !osds.isEmpty {
            printMessage(try await administration.sendChange("disk drain", ["ids": Self.formatOSDList(osds)]))
        }
    }

    /// Waits until the data is complete elsewhere, and then removes the OSDs and the disk.
    func removeWhenDrained(_ disk: LocalDisk, wipes: Bool) async throws(CommandError) {
        try await waitUntilDrained(disk)
        try await stopOSDs(disk)
        while case let osds = try await registeredOSDs(of: disk), !osds.isEmpty {
            do throws(CommandError) {
                _ = try await administration.sendChange("osd purge", ["ids": Self.formatOSDList(osds)])
            } catch {
                // The OSD may not be marked down yet, or another one has failed meanwhile.
                guard [EBUSY, EAGAIN].contains(error.errno) else { throw error }
                try await Poller(every: .seconds(1)).wait()
                try await waitUntilDrained(disk)
            }
        }
        let recorded = try OSDDisks(in: directory), kind = recorded.disks[disk.name]?.kind
        let location = LocalFile.resolvedPath("\(directory)/\(disk.name)"),
            isMissing = recorded.device(of: disk.name) == nil
        await mountJournals(recorded)
        for osd in disk.osds {
            guard let journal = journalDirectory(of: osd, recorded), access(journal, W_OK) == 0 else { continue }
            try emptyDirectory(journal, overwriting: wipes)
            rmdir(journal)
        }
        if wipes, kind?.id == nil, let location { try emptyDirectory(location, overwriting: false) }
        let paths = try await unmountAndForget(disk, wipes: wipes)
        printMessage(
            "removed \(disk.title)" + (paths.isEmpty ? "" : "; no longer in use: " + paths.joined(separator: ", ")))
        guard wipes else { return }
        if kind?.id != nil, isMissing {
            throw CommandError(errno: ENODEV, "the disk of \(disk.title) is not there, so it was not wiped")
        }
        // Keep a directory that the user has supplied.
        if kind == nil, let location, rmdir(location) == 0 {
            try Membership.change(in: directory) { $0.known.stores[disk.name] = nil }
        }
    }

    /// Empties a directory.
    private func emptyDirectory(_ path: String, overwriting overwrites: Bool) throws(CommandError) {
        let find = ["find", path, "-xdev", "-mindepth", "1"]
        if overwrites {
            try Subprocess.require(find + ["-type", "f", "-exec", "shred", "-zn0", "{}", "+"], from: "findutils")
        }
        try Subprocess.require(find + ["-delete"], from: "findutils")
    }

    private func waitUntilDrained(_ disk: LocalDisk) async throws(CommandError) {
        var last = ""
        while true {
            do throws(CommandError) {
                let map = try await fetchNewestMap(), osds = disk.osds.filter(map.isRegistered).map(\.id)
                if let back = osds.first(where: { map.osds[$0]?.isIn == true }) {
                    throw CommandError(errno: ECANCELED, "\(back) was marked in again, so it is not removed")
                }
                guard let reason = try await administration.reasonToKeep(osds.map(\.rawValue)) else { return }
                try await refuseIfDataAtRisk(disk, down: osds.filter { !map.isUp($0) })
                let left = map.poolsInOrder.flatMap(map.placements(of:)).count {
                    ($0.acting + ($0.copies == nil ? [] : $0.up)).contains(where: osds.contains)
                }
                let line = left == 0 ? "waits: \(reason)" : "\(left) placement groups still need \(disk.title)"
                if line != last { printMessage(line) }
                last = line
            } catch {
                // This may take hours, during which the monitors may lose their quorum.
                guard [ETIMEDOUT, EAGAIN].contains(error.errno) else { throw error }
            }
            try await Poller(every: .seconds(1)).wait()
        }
    }

    /// Throws if the `down` OSDs may hold the only copy of some data. Waiting for the drain would not help then.
    private func refuseIfDataAtRisk(_ disk: LocalDisk, down: [OSDID]) async throws(CommandError) {
        guard !down.isEmpty else { return }
        let status: PGStateCounts = try await administration.report("status")
        let stuck: Set<Substring> = ["down", "incomplete", "recovery_unfound", "backfill_unfound"]
        guard let state = status.names.first(where: { !stuck.isDisjoint(with: $0.split(separator: "+")) }) else {
            return
        }
        throw CommandError(
            errno: ENODATA,
            "\(disk.title) may have the only copy of some data, because placement groups are \(state): start the OSDs "
                + "that `nacre health detail` names, and repeat this. If they are gone for good, see docs/troubleshooting.md"
        )
    }

    func stopOSDs(_ disk: LocalDisk) async throws(CommandError) {
        // A newer OSD may have reused a removed OSD's id, and so its service name. That service must keep running.
        let others = Set(
            try await localDisks().filter { $0.name != disk.name }.flatMap(\.osds).filter(
                try await fetchNewestMap().isRegistered
            )
            .map(\.part))
        for osd in disk.osds where !others.contains(osd.part) {
            try await blocking { () throws(CommandError) in try HostUnits.disable(osd.part) }
        }
    }

    /// Mounts all journal devices that are present. Normally, a journal device is mounted only together with a working
    /// data disk.
    func mountJournals(_ disks: OSDDisks) async {
        for name in disks.journalDisks { try? await disks.attach(name, keys: keys) }
    }

    /// The recorded device that holds a disk's journals. It can be determined only while the disk or the journal device
    /// is mounted.
    func journalDisk(of disk: LocalDisk, _ disks: OSDDisks) -> String? {
        disk.osds.lazy.compactMap { disks.journalDisk(of: $0.name) }.first
            ?? disks.journalDisks.first { name in
                disk.osds.contains { access("\(directory)/\(name)/\($0.store)", F_OK) == 0 }
            }
    }

    /// The directory with the journal of an OSD, if that is on another disk.
    func journalDirectory(of osd: LocalOSD, _ disks: OSDDisks) -> String? {
        let recorded = journalDisk(of: LocalDisk(name: osd.name, osds: [osd]), disks).map {
            "\(directory)/\($0)/\(osd.store)"
        }
        let path = recorded ?? LocalFile.resolvedPath("\(directory)/\(osd.name)/fast")
        return path?.hasSuffix("/\(osd.store)") == true ? path : nil
    }

    /// Unmounts a disk and removes its record. Does the same for journal devices that no other OSD uses. Returns the
    /// paths of the released devices that are present. The records remain until wiping has finished, so that an
    /// interrupted command can be repeated.
    private func unmountAndForget(_ disk: LocalDisk, wipes: Bool) async throws(CommandError) -> [String] {
        let lock = try lockDiskList()
        defer { withExtendedLifetime(lock) {} }
        var disks = try OSDDisks(in: directory)
        let others = try await localDisks().filter { $0.name != disk.name }
        if let user = others.first(where: { journalDisk(of: $0, disks) == disk.name }) {
            throw CommandError(errno: EBUSY, "the disk has the journal of \(user.title): remove or replace that")
        }
        let used = others.compactMap { journalDisk(of: $0, disks) }, own = journalDisk(of: disk, disks)
        // A device that is not mounted may have the journals of any disk that is not mounted either.
        let areAllKnown = others.flatMap(\.osds).allSatisfy { access("\(directory)/\($0.name)/block", F_OK) == 0 }
        let unused = disks.journalDisks.filter { name in
            name != disk.name && !used.contains(name)
                && (areAllKnown || DiskMount.isMounted("\(directory)/\(name)") || name == own && !wipes)
        }
        let names = [disk.name] + unused, paths = names.compactMap(disks.currentPath(of:))
        // Keep the record of a directory as long as the directory exists, so that `nacre up` does not mistake it for a
        // new OSD.
        let isRecorded = disks.disks[disk.name] != nil
        try Membership.change(in: directory) {
            $0.updateKnownDaemons { for osd in disk.osds { $0.stores[osd.name]?.isRemoved = true } }
        }
        var erased: [EmptyDisk] = []
        for name in names.reversed() where wipes {
            if let device = try await erase(name, disks) { erased.append(device) }
        }
        for name in names { try disks.detach(name) }
        if isRecorded {
            try Membership.change(in: directory) { for osd in disk.osds { $0.known.stores[osd.name] = nil } }
        }
        for device in erased { try device.eraseMark() }
        return paths
    }

    /// Overwrites a recorded device, and deletes its key. Returns nil if it is missing.
    private func erase(_ name: String, _ disks: OSDDisks) async throws(CommandError) -> EmptyDisk? {
        guard let kind = disks.disks[name]?.kind, let id = kind.id,
            let device = disks.currentPath(of: name).map(EmptyDisk.init)
        else { return nil }
        try disks.unmount(name)
        // An interrupted `add` can leave a disk with OSDs that this host does not list yet.
        if let osd = try? await UsedDisk(device, kind, in: try await fetchNewestMap(), keys: keys).osds.first {
            throw CommandError(
                errno: EBUSY, "the disk \(device.path) belongs to \(osd): run `nacre disk add` with it first")
        }
        printMessage("overwrites \(device.path) with zeros")
        try await blocking { () throws(CommandError) in try device.erase(keeping: id) }
        try await deleteKey(of: kind)
        return device
    }
}

/// The part of `status` that names the states of PGs.
struct PGStateCounts: Report {
    private struct Groups: Codable { var pgsByState: [State] }
    private struct State: Codable { var stateName: String }
    private var pgmap: Groups

    var names: [String] { pgmap.pgsByState.map(\.stateName) }
}
