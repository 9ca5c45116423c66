import Authentication
import ClusterMap
import CommandSupport
import Commands
import Glibc
import MapArchive
import Monitor
import MonitorBackup
import OSD
import ObjectStore
import RADOS
import SecureTransport
import Wire

/// `nacre mon rebuild`: reads what this host has left of the cluster, and creates the directory of a monitor from it.
/// `MonitorRebuild` makes the decisions.
package struct HostRebuild: Sendable {
    package struct Options: Sendable {
        /// The directory of `nacre up`, or else that of the new monitor.
        package var directory: String
        /// The directories whose archives are used instead of those of the host's OSDs.
        package var osds: [String] = []
        package var backup: MonitorBackup?
        package var diskKeys: [DiskKey] = []
        package var name: String?
        package var listen: Endpoint?
        /// The keyring with the administrator's key; nil for that of `nacre up`.
        package var keyring: String?

        package init(directory: String) { self.directory = directory }
    }

    package let plan: Plan
    private let rebuild: MonitorRebuild
    private let directory: String
    private let member: Membership?
    private let keyring: String?

    /// Changes nothing, but opens and mounts the disks of the host's OSDs. Throws if the rebuild would be refused.
    package init(_ options: Options) async throws(CommandError) {
        let (directory, member) = (options.directory, try Membership(in: options.directory))
        let keyring = options.keyring ?? member.map { _ in "\(directory)/\(Membership.keyring)" }
        try Self.requireNoMonitor(in: directory, isOfHost: member != nil)
        var problems: [String] = []
        let own = try await Self.attachOSDs(of: member, options, &problems)
        let (source, history) = try Self.newestHistory(options.osds.isEmpty ? own : options.osds, &problems)
        if let cluster = member?.cluster, cluster != history.newest.cluster {
            throw CommandError(
                errno: EINVAL, "\(source) is of cluster \(history.newest.cluster), and \(directory) of \(cluster)")
        }
        var inputs = MonitorRebuild.Inputs(history: history, monitor: try Self.monitor(member, options))
        (inputs.backup, inputs.diskKeys) = (options.backup, options.diskKeys)
        if let keyring, access(keyring, F_OK) == 0 {
            inputs.administrator = try KeyFiles.read(keyring)[.administrator]?.secret
        }
        for path in own + options.osds {
            let generation = ArchiveDirectory(in: path).readGeneration()
            inputs.newestGeneration = max(inputs.newestGeneration, generation?.epoch ?? .none)
            guard let store = StoreDirectory.identity(in: path)?.store, access(path + "/keyring", F_OK) == 0 else {
                continue
            }
            inputs.osdKeys[store] = try KeyFiles.read(path + "/keyring").entries.first?.secret
        }
        let rebuild: MonitorRebuild
        do throws(MonitorRebuild.Refusal) {
            rebuild = try MonitorRebuild(inputs, seconds: UInt64(max(0, time(nil))), random: Bytes.unguessable)
        } catch { throw CommandError(errno: EINVAL, error.description) }
        guard keyring != nil || !rebuild.records.requiresAuth else {
            throw CommandError(errno: EINVAL, "the cluster needs keys: give --keyring with the file for client.admin")
        }
        let addresses = (member?.monitors ?? []) + history.head.map.monitors.map(\.endpoint)
        try await Self.requireNoQuorum(
            at: addresses + [inputs.monitor.endpoint], key: rebuild.records.entity(.administrator))
        var plan = rebuild.plan(source: source)
        plan.notes += problems.map { "Not used: \($0)." }
        (self.plan, self.rebuild) = (plan, rebuild)
        (self.directory, self.member, self.keyring) = (directory, member, keyring)
    }

    /// Creates the monitor, and returns what to do next. It can be repeated after an interruption.
    package func run() async throws(CommandError) -> String {
        let monitor = rebuild.inputs.monitor
        if let keyring, let entry = rebuild.records.entity(.administrator), rebuild.inputs.administrator == nil {
            try Membership.keep(Keyring.Entry(name: entry.name, secret: entry.secret), inFile: keyring)
        }
        try Membership.change(in: directory) { member in
            member.known.monitor = monitor.name
            guard !member.isSingleHost else { return }
            member.monitor = .at(monitor.endpoint)
            member.monitors = [monitor.endpoint] + member.monitors.filter { $0 != monitor.endpoint }
        }
        let path = member == nil ? directory : "\(directory)/\(Up.monitorPrefix)\(monitor.name)"
        try await blocking { [rebuild] () throws(CommandError) in
            do throws(MonitorError) { try MonitorDaemon.create(rebuild, in: path) } catch {
                throw CommandError(errno: error.errno, error.description)
            }
        }
        return "mon.\(monitor.name) is rebuilt in \(path), for \(monitor.endpoint). Start it, and then restart the "
            + "daemons and clients of all hosts, without their old monitors' directories"
    }

    // MARK: Inputs

    /// The directories of the host's OSDs. A disk that cannot be opened is a problem, but another one may be enough.
    private static func attachOSDs(
        of member: Membership?, _ options: Options, _ problems: inout [String]
    ) async throws(CommandError) -> [String] {
        guard let member else { return [] }
        let disks = try OSDDisks(in: options.directory)
        let keys = DiskKeys.saved(options.diskKeys + MonitorRecords(options.backup?.records ?? [:]).diskKeys)
        var paths: [String] = []
        for name in member.known.stores.filter({ !$0.value.isRemoved }).keys.sorted() {
            let path = "\(options.directory)/\(name)"
            do throws(CommandError) {
                try await disks.attach(name, keys: keys)
                paths.append(path)
            } catch { problems.append("\(path): \(error.description)") }
        }
        return paths
    }

    private static func newestHistory(_ paths: [String], _ problems: inout [String]) throws(CommandError) -> (
        source: String, history: MapHistory
    ) {
        var best: (source: String, history: MapHistory)?
        for path in paths {
            let history: MapHistory
            do throws(OSDError) { history = try ArchiveDirectory(in: path).readHistory() } catch {
                problems.append(error.description)
                continue
            }
            if let best, best.history.newest.cluster != history.newest.cluster {
                throw CommandError(errno: EINVAL, "\(best.source) and \(path) are of different clusters")
            }
            if best.map({ history.isNewer(than: $0.history) }) ?? true { best = (path, history) }
        }
        guard let best else {
            let reason = problems.first.map { " (\($0))" } ?? ""
            throw CommandError(errno: ENOENT, "no maps were found\(reason): give --osd with the directory of an OSD")
        }
        return best
    }

    /// The new monitor has the name and the address of the host's former one, so that the other hosts find it.
    private static func monitor(_ member: Membership?, _ options: Options) throws(CommandError) -> MonitorRecord {
        var former = member?.isSingleHost == true ? member?.monitors.first : nil
        if case .at(let endpoint) = member?.monitor { former = endpoint }
        guard let endpoint = options.listen ?? former, !endpoint.isEverywhere else {
            throw CommandError(errno: EINVAL, "the new monitor needs an address that others can reach: give --listen")
        }
        let isFirst = member?.isSingleHost != false
        guard member?.isSingleHost != true || options.name ?? Up.firstMonitor == Up.firstMonitor else {
            throw CommandError(errno: EINVAL, "the monitor of a single host is '\(Up.firstMonitor)': leave out --name")
        }
        let name = options.name ?? member?.known.monitor ?? (isFirst ? Up.firstMonitor : HostMonitor.ownName)
        return MonitorRecord(number: .random(in: 1 ... .max), name: name, endpoint: endpoint)
    }

    // MARK: Refusals

    private static func requireNoMonitor(in directory: String, isOfHost: Bool) throws(CommandError) {
        let names = isOfHost ? try LocalFile.entries(of: directory).filter { $0.hasPrefix(Up.monitorPrefix) } : []
        let paths = isOfHost ? names.map { "\(directory)/\($0)" } : [directory]
        guard let path = paths.first(where: RunningDaemon.hasMonitorStore) else { return }
        throw CommandError(
            errno: EEXIST,
            "\(path) has a monitor: if it cannot get a quorum again, stop it, and move that directory away")
    }

    /// Silence proves nothing, which is why the administrator confirms the loss.
    private static func requireNoQuorum(at addresses: [Endpoint], key: Keyring.Entry?) async throws(CommandError) {
        let monitors = Set(addresses).sorted { $0.description < $1.description }
        do throws(CommandError) {
            let source = key.map { KeySource($0) } ?? KeySource.none
            await (try ClusterConnection.open(monitors: monitors, key: source, timeoutSeconds: 5)).close()
        } catch {
            guard error.errno == EACCES else { return }
        }
        let list = monitors.map(\.description).joined(separator: ", ")
        throw CommandError(errno: EBUSY, "monitors still answer at \(list): a rebuild is only for lost monitors")
    }
}
