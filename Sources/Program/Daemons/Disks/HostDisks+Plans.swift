import ClusterMap
import CommandSupport
import Glibc
import RADOS
import Reports
import Wire

/// The plans of commands that remove or overwrite disks.
extension HostDisks {
    package var cluster: Cluster { connection.cluster }

    package func plan(adding paths: [String], _ options: NewDiskOptions) async throws(CommandError) -> Plan {
        Plan("disk add", targets: paths.map(Self.item(disk:)), losses: try await disksToWipe(paths, options))
    }

    package func plan(replacing text: String, by path: String, _ options: NewDiskOptions) async throws(CommandError)
        -> Plan
    {
        let known = LocalFile.resolvedPath(path).flatMap(try OSDDisks(in: directory).name(ofDisk:))
        let old = try await findDisk(text, besides: known), isInPlace = old.name == known
        // A disk that is in use cannot be examined.
        var wiped = try await disksToWipe(isInPlace ? [] : [path], options)
        if isInPlace, options.confirmWipe != nil { wiped.append(Self.contents(of: path, "holds \(old.title)")) }
        return Plan(
            "disk replace", targets: items(of: old) + [Self.item(disk: path)], losses: items(of: old) + wiped,
            notes: ["The OSDs are removed when all their data is complete on other disks."])
    }

    /// `isChecked` asks the monitors whether the other disks can take the data.
    package func plan(removing text: String, wipes: Bool, isChecked: Bool) async throws(CommandError) -> Plan {
        let disk = try await findDisk(text), osds = isChecked ? try await registeredOSDs(of: disk) : []
        let drain =
            osds.isEmpty ? nil : try await administration.plan(of: "disk drain", ["ids": Self.formatOSDList(osds)])
        let path = try OSDDisks(in: directory).currentPath(of: disk.name) ?? text
        return Plan(
            "disk rm", targets: disk.osds.isEmpty ? [Self.item(disk: path)] : items(of: disk),
            losses: items(of: disk)
                + (wipes ? [Self.contents(of: path, "is overwritten, and its key is deleted")] : []),
            stops: drain?.stops ?? [],
            notes: (drain?.notes ?? []) + ["The OSDs are removed when all their data is complete on other disks."])
    }

    private func items(of disk: LocalDisk) -> [Plan.Item] {
        disk.osds.map { Plan.Item("osd", id: "\($0.store)", name: Name("\($0.id)")) }
    }

    private static func item(disk path: String) -> Plan.Item {
        let real = LocalFile.resolvedPath(path) ?? path
        return Plan.Item("disk", id: real, name: Name(real))
    }

    /// Device names change, so the id names the file system or the OSD's mark, where there is one.
    static func contents(of path: String, _ description: String) -> Plan.Item {
        let real = LocalFile.resolvedPath(path) ?? path, device = EmptyDisk(path: real)
        let id = (device.owner?.id ?? device.fileSystemID).map { "\($0)" } ?? real
        return Plan.Item("disk-contents", id: id, name: Name(real), "it \(description)")
    }
}

extension NewDiskOptions {
    /// These options, with which only the disks of the plan are wiped.
    package func limited(to plan: Plan) -> NewDiskOptions {
        guard let confirmWipe else { return self }
        var options = self
        options.confirmWipe = { disk, content throws(CommandError) in
            guard plan.losses.contains(where: { $0.name == Name(disk) }) else {
                throw CommandError(errno: ESTALE, "the disk \(disk) \(content) now: nothing was changed")
            }
            try confirmWipe(disk, content)
        }
        return options
    }
}
