import CRUSH
import ClusterMap
import CommandSupport
import Glibc
import RADOS
import Reports
import Wire

extension HostDisks {
    /// `nacre disk replace`. The new disk takes over the weight of the old one before data moves, so that only the old
    /// disk's data is copied. Unless the options differ, it gets the same encryption, journal device and number of OSDs.
    package func replace(_ text: String, by path: String, _ options: NewDiskOptions) async throws(CommandError) {
        let disks = try OSDDisks(in: directory)
        // After an interruption, the new disk is known, and may have the old one's name.
        let known = LocalFile.resolvedPath(path).flatMap(disks.name(ofDisk:))
        let old = try await findDisk(text, besides: known), isInPlace = old.name == known
        guard !old.osds.isEmpty else {
            throw CommandError(errno: EINVAL, "\(text) has no OSD: name one, as `nacre disk ls` shows it")
        }
        _ = try await registeredOSDs(of: old)
        var options = options
        if try await isEncrypted(old, disks) { options.encrypts = options.encrypts ?? true }
        options.osdsPerDisk = options.osdsPerDisk ?? old.osds.count
        if options.journal == nil { options.journal = await inheritedJournal(of: old, disks) }
        if isInPlace {
            try await releaseForReformat(old, at: path, options, disks)
        } else if let known {
            try await requireUnusedDisk(known, at: path, replacing: old)
        }
        let new = try await createOSDs([path], options, rebuilding: isInPlace ? old : nil)
        guard Set(new.flatMap(\.osds).map(\.store)).isDisjoint(with: old.osds.map(\.store)) else {
            try await startOSDs(new)
            throw CommandError(
                errno: EEXIST, "\(path) is the disk of \(old.title), which runs again: nothing was replaced")
        }
        try await inheritDeviceClass(of: old, for: new)
        // The new OSDs must run even if the old ones cannot be drained.
        var refusal: CommandError?
        do throws(CommandError) { try await drain(old) } catch { refusal = error }
        try await startOSDs(new)
        do throws(CommandError) { if refusal != nil { try await drain(old) } } catch {
            throw CommandError(
                errno: error.errno, "\(path) was added, but is not enough to replace \(old.title): \(error)")
        }
        try await removeWhenDrained(old, wipes: false)
    }

    private func isEncrypted(_ disk: LocalDisk, _ disks: OSDDisks) async throws(CommandError) -> Bool {
        struct Line: Codable {
            var osd: Int32
            var encrypted: Bool?
        }
        guard disk.isAbsent else { return disks.disks[disk.name]?.kind.isEncrypted == true }
        let lines: [Line] = try await administration.report("disk ls")
        return lines.contains { $0.osd == disk.osds[0].id.rawValue && $0.encrypted == true }
    }

    /// The device or directory with the journals of a disk, if it still works.
    private func inheritedJournal(of old: LocalDisk, _ disks: OSDDisks) async -> String? {
        await mountJournals(disks)
        guard let name = journalDisk(of: old, disks) else {
            return journalDirectory(of: old.osds[0], disks).flatMap { LocalFile.resolvedPath($0 + "/..") }
        }
        if access("\(directory)/\(name)", W_OK) == 0, let path = disks.currentPath(of: name) { return path }
        printMessage("the journal device of \(old.title) has failed, so the new disk keeps its own journal")
        return nil
    }

    /// Refuses a new disk that is in service already, unless an interrupted replacement has added it.
    private func requireUnusedDisk(_ name: String, at path: String, replacing old: LocalDisk) async throws(CommandError)
    {
        let map = try await fetchNewestMap()
        let hasWeight = old.osds.filter(map.isRegistered).contains { map.crush.weight(of: $0.id) ?? .zero != .zero }
        guard hasWeight, let disk = try await localDisks().first(where: { $0.name == name }),
            disk.osds.contains(where: { map.isRegistered($0) && map.osds[$0.id]?.upFrom != Epoch.none })
        else { return }
        throw CommandError(
            errno: EBUSY,
            "the disk \(path) serves \(disk.title) already: give a new one, or remove \(old.title) with `nacre disk rm`"
        )
    }

    /// Stops using a disk that is to be formatted again. All data must be available without it.
    private func releaseForReformat(_ old: LocalDisk, at path: String, _ options: NewDiskOptions, _ disks: OSDDisks)
        async throws(CommandError)
    {
        guard disks.disks[old.name]?.kind.id != nil else {
            throw CommandError(errno: EINVAL, "\(path) is the directory of \(old.title): give a new one")
        }
        let map = try await fetchNewestMap()
        if let up = old.osds.first(where: { map.isRegistered($0) && map.isUp($0.id) }) {
            throw CommandError(
                errno: EBUSY,
                "\(up.id) runs on \(path): give a new disk. To rebuild this one from the other copies, stop \(up.part.unit) first"
            )
        }
        guard options.confirmWipe != nil else { throw Self.wipeRequiredError(path, which: "holds \(old.title)") }
        // An erasure-coded PG can be active although too few of its shards are available.
        for pool in map.poolsInOrder {
            guard let needed = pool.erasure?.dataShards,
                map.placements(of: pool).contains(where: { $0.up.count { $0 != .none } < needed })
            else { continue }
            throw CommandError(
                errno: EBUSY,
                "\(path) may have shards that pool '\(pool.name)' needs: start the other OSDs that are down first")
        }
        let status: PGStateCounts = try await administration.report("status")
        for state in status.names {
            let words = state.split(separator: "+")
            guard
                !words.contains("active")
                    || words.contains(where: { $0.hasPrefix("recover") || ["stale", "inconsistent"].contains($0) })
            else { continue }
            throw CommandError(
                errno: EBUSY,
                "\(path) may have the only good copy of some data: wait until no placement group is \(state)")
        }
        try await stopOSDs(old)
        try disks.unmount(old.name)
    }

    /// Gives the new OSDs the old disk's device class if CRUSH rules select that class.
    private func inheritDeviceClass(of old: LocalDisk, for new: [LocalDisk]) async throws(CommandError) {
        let map = try await fetchNewestMap(), ids = new.flatMap(\.osds).map(\.id)
        guard let name = old.osds.first(where: map.isRegistered).flatMap({ map.crush.device($0.id)?.deviceClass }),
            map.crush.hasRule(forClass: name), ids.contains(where: { map.crush.device($0)?.deviceClass != name })
        else { return }
        printMessage(
            try await administration.sendChange(
                "osd crush set-device-class", ["class": name, "ids": Self.formatOSDList(ids)]))
    }
}

extension CRUSHMap {
    fileprivate func hasRule(forClass name: String) -> Bool {
        rules.flatMap(\.steps).contains { step in
            guard case .take(let item) = step else { return false }
            return original(ofShadow: item)?.deviceClass == name
        }
    }
}
