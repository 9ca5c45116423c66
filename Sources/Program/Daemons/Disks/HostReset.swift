import ClusterMap
import CommandSupport
import Commands
import Glibc
import ObjectStore
import RADOS
import Reports
import Wire

/// `nacre reset`: returns this host to its state after the installation of the package. It can be repeated after an
/// interruption.
package struct HostReset {
    private let directory = HostUnits.directory
    private let member: Membership?
    private let disks: OSDDisks
    private let printMessage: (String) -> Void
    private static let advice = "To destroy the whole cluster, run `systemctl stop nacre` on all its hosts first"

    /// Finds what the host has. Throws if it may not be reset.
    package init(printMessage: @escaping (String) -> Void) async throws(CommandError) {
        self.printMessage = printMessage
        (member, disks) = (try Membership(in: HostUnits.directory), try OSDDisks(in: HostUnits.directory))
        guard member != nil || access(directory + "/mon", F_OK) != 0 else {
            throw CommandError(
                errno: EOPNOTSUPP, "this host was not set up with `nacre up --setup`: remove its daemons by hand")
        }
        if let member { try await refuseIfStillMember(member) }
    }

    /// What will be destroyed, for a sentence.
    package var contents: String {
        let paths = disks.disks.keys.sorted().compactMap(disks.currentPath(of:))
        return "all data and keys in " + Set([directory] + paths).sorted().joined(separator: ", ")
    }

    package var plan: Plan {
        let host = Plan.Item(
            "host", id: member?.cluster.map { "\($0)" } ?? HostName.current, name: Name(HostName.current), contents)
        let osds = (member?.known.stores.values).map(Array.init)?.sorted { $0.osd < $1.osd } ?? []
        return Plan(
            "reset", targets: [host],
            losses: [host] + osds.map { Plan.Item("osd", id: "\($0.id)", name: Name("\($0.osd)")) },
            stops: ["All services of this host stop."])
    }

    package func run() throws(CommandError) {
        try HostUnits.uninstall()
        for (name, store) in member?.known.stores ?? [:]
        where disks.disks[disks.sharedDisk(of: name) ?? name]?.kind.id == nil {
            // Another file system may be mounted at the recorded path by now.
            let path = "\(directory)/\(name)"
            if StoreDirectory.identity(in: path)?.store == store.id { try removeContents(path) }
        }
        for (name, disk) in disks.disks { if let id = disk.kind.id { try clear(name, id, of: disks) } }
        try removeContents(directory, except: disks.disks.values.filter { $0.kind == .mounted }.map(\.path))
        // A new cluster would warn of these crashes.
        for (name, _) in CrashDirectory.ofServices.reports { CrashDirectory.ofServices.remove(name) }
        for link in [MonitorAddresses.defaultFile(), KeyFiles.defaultFile]
        where LocalFile.target(ofLink: link)?.hasPrefix(directory + "/") == true { unlink(link) }
        printMessage("this host can be set up again")
    }

    /// Refuses the reset if this host still belongs to a cluster with other hosts. It must be removed from that cluster
    /// first.
    private func refuseIfStillMember(_ member: Membership) async throws(CommandError) {
        guard !member.isSingleHost else { return }
        guard let map = try await fetchMap(of: member) else {
            return printMessage(
                "no monitor admits this host. If its cluster lives and is only out of reach, it loses the disks and the vote of this host"
            )
        }
        guard map.cluster == member.cluster ?? map.cluster else { return }
        let stores = Set(member.known.stores.values.map(\.id))
        let (own, all) = (map.osds.values.count { stores.contains($0.uuid) }, map.osds.count)
        let votes = map.monitors.count { access("\(directory)/\(Up.monitorPrefix)\($0.name)", F_OK) == 0 }
        guard own + votes > 0, own < all || votes < map.monitors.count else { return }
        throw CommandError(
            errno: EBUSY,
            "the cluster needs the \(own > 0 ? "disks" : "vote") of this host: run `nacre host drain \(HostName.current)` "
                + "and `nacre host rm \(HostName.current)` on another one. \(Self.advice)")
    }

    /// Fetches the OSD map. Nil if no monitor answers, or if the monitors refuse this host's key, as they do after the
    /// host's removal. Each monitor is queried separately, so that a dead monitor does not hide a live monitor that
    /// waits for a quorum.
    private func fetchMap(of member: Membership) async throws(CommandError) -> OSDMap? {
        let key = Membership.key(in: directory)
        for monitor in member.monitors {
            var map: OSDMap?
            do throws(CommandError) {
                try await ClusterConnection.with(monitors: [monitor], key: key) { connection throws(CommandError) in
                    map = try await connection.map()
                }
                return map
            } catch {
                let isSilent = error.description.contains("no monitor answers") && !error.description.contains("quorum")
                if isSilent || error.errno == EACCES && key.entry != nil { continue }
                throw CommandError(
                    errno: EBUSY, "the monitor at \(monitor) runs, and may need this host (\(error)). \(Self.advice)")
            }
        }
        return nil
    }

    private func clear(_ name: String, _ id: UniqueID, of disks: OSDDisks) throws(CommandError) {
        try disks.unmount(name)
        guard let path = disks.currentPath(of: name) else {
            return printMessage("the disk of \(name) is not there, so it keeps its data")
        }
        try EmptyDisk(path: path).makeAppearEmpty(id)
        printMessage("cleared \(path)")
    }

    /// Deletes the contents of a directory, except for the mount points in `kept`.
    private func removeContents(_ path: String, except kept: [String] = []) throws(CommandError) {
        let filter = kept.flatMap { ["!", "-path", $0] }
        try Subprocess.require(
            ["find", "-H", path, "-xdev", "-mindepth", "1"] + filter + ["-delete"], from: "findutils")
    }
}
