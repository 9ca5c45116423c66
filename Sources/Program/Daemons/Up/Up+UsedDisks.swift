import ClusterMap
import CommandSupport
import Glibc
import Wire

/// Takes back the disks of a host that was installed again, where no services run the daemons.
extension Up {
    /// Records and mounts the disks, so that their OSDs start with the others. Refuses all if one cannot be used.
    func adopt(_ paths: [String], into plan: inout Plan, _ clusterContext: ClusterContext) async throws(CommandError) {
        guard !paths.isEmpty else { return }
        guard let map = await fetchMap(clusterContext) else {
            throw CommandError(errno: ETIMEDOUT, "the monitors do not tell whose the disk \(paths[0]) is: try again")
        }
        var found: [(disk: OSDDisks.Disk, used: UsedDisk)] = []
        for path in Set(paths.compactMap(LocalFile.resolvedPath)).sorted() {
            let device = EmptyDisk(path: path)
            // This refuses a disk that is mounted.
            _ = try device.describeContents()
            guard let kind = device.owner else { continue }
            let used = try await UsedDisk(device, kind, in: map, keys: clusterContext.diskKeys)
            try Self.requireAdoptable(used, at: path, map)
            found.append((OSDDisks.Disk(path: path, kind: kind), used))
        }
        for (disk, used) in found {
            let names = try plan.disks.unusedNames(
                used.stores.count, in: map, preferring: used.osds, besides: plan.names)
            let folders = used.stores.compactMap(\.folder)
            try plan.disks.assign(disk, to: names, folders: folders.isEmpty ? nil : folders)
            for (name, store) in zip(names, used.stores) {
                try await attach(name, plan, clusterContext)
                printMessage("\(store.osd) is on \(disk.path)")
            }
            plan.names.insert(contentsOf: names, at: 0)
            plan.isNew = false
        }
    }

    private static func requireAdoptable(_ used: UsedDisk, at path: String, _ map: OSDMap) throws(CommandError) {
        guard let osd = used.osds.first else {
            throw CommandError(
                errno: EEXIST,
                "the disk \(path) holds an OSD that was removed, or one of another cluster: leave it out. If nobody "
                    + "needs that, clear it with `blkdiscard -fz \(path)`")
        }
        if let up = used.osds.first(where: { map.isUp($0) }) {
            throw CommandError(
                errno: EBUSY, "the disk \(path) belongs to \(up), which is running, so it may be a copy: leave it out")
        }
        guard used.journals.isEmpty, used.stores.allSatisfy({ $0.journal == nil }) else {
            throw CommandError(
                errno: EOPNOTSUPP,
                "\(osd) has its journal and its data on two devices: install the package, and use `nacre disk add`")
        }
    }
}
