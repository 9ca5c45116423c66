import ClusterMap
import CommandSupport
import Commands
import Glibc
import MonitorModel

/// The decisions of `nacre up --setup` that depend on what the host has already.
extension Up {
    /// Ceph's daemons use 6800 to 7568.
    private static let portsBesideCeph = "7600-7999"
    private static let cephDirectory = "/var/lib/ceph"

    /// Avoids the ports of a Ceph that runs on this host. A monitor keeps that port until the user gives another.
    package mutating func avoidPortsOfCeph(isPortGiven: Bool) throws(CommandError) {
        let member = try Membership(in: directory)
        let isNew = isSetup && member == nil && Self.hostRunsCeph(at: monitorListen?.host ?? "127.0.0.1")
        if isNew, ports == nil { ports = Self.portsBesideCeph }
        guard !isPortGiven, hasMonitor, token == nil else { return }
        var former = member.flatMap { $0.isSingleHost ? $0.monitors.first : nil }
        if case .at(let endpoint) = member?.monitor { former = endpoint }
        guard isNew || former?.port == MonitorAddresses.portBesideCeph,
            let host = monitorListen?.host ?? (isNew || member?.isSingleHost == true ? "127.0.0.1" : nil)
        else { return }
        monitorListen = Endpoint(host: host, port: MonitorAddresses.portBesideCeph)
        if isNew {
            printMessage("Ceph runs on this host, so the monitor uses port \(MonitorAddresses.portBesideCeph).")
        }
    }

    /// Ceph's metrics have port 9283.
    package var isBesideCeph: Bool { (ports ?? (try? Membership(in: directory))?.ports) == Self.portsBesideCeph }

    /// Its daemons may be stopped at the moment. cephadm names their directory after the cluster's id.
    private static func hostRunsCeph(at host: String) -> Bool {
        func entries(_ path: String) -> [String] { (try? LocalFile.entries(of: cephDirectory + path)) ?? [] }
        return !entries("/mon").isEmpty || !entries("/osd").isEmpty || entries("").contains { $0.utf8.count == 36 }
            || [MonitorAddresses.port, MonitorAddresses.cephPort].contains {
                LocalAddress.isTaken(Endpoint(host: host, port: $0))
            }
    }

    /// True if an earlier setup has completed, and this one asks for nothing else.
    package func isSetUpAlready() throws(CommandError) -> Bool {
        guard let member = try Membership(in: directory), !member.isInvited,
            !setsUpServices || HostUnits.areInstalled, !member.known.isEmpty || member.osds == 0,
            access(MonitorAddresses.defaultFile(), F_OK) == 0
        else { return false }
        let known = try OSDDisks(in: directory)
        let monitor = member.isSingleHost ? member.monitors.first.map(Membership.Monitor.at) : member.monitor
        if let monitorListen, monitor != .at(monitorListen) { return false }
        if let clusterNetwork, clusterNetwork != member.clusterNetwork ?? "none" { return false }
        if let ports, ports != member.ports { return false }
        // A script gets a new token for each run.
        if let token, Invitation(token: token)?.monitors.contains(where: member.monitors.contains) != true {
            return false
        }
        let present = member.known.stores.values.count { !$0.isRemoved }
        guard hasMonitor || member.monitor == .none, others.allSatisfy(member.monitors.contains), osds ?? 0 <= present,
            location.isEmpty || location.joined(separator: " ") == member.location
        else { return false }
        return try known.validate(disks, for: osdsPerDisk).isEmpty
    }
}
