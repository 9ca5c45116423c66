import ClusterMap
import CommandSupport
import Commands
import Glibc
import Monitor
import ObjectStore
import RADOS
import Reports
import Tasks
import Wire

/// The disks of this host, as `nacre disk` changes them while the other daemons run. Each command can be repeated after
/// an interruption.
package struct HostDisks: Sendable {
    /// An OSD of this host.
    struct LocalOSD: Hashable, Sendable {
        /// The name of its directory.
        var name: String
        var id: OSDID
        var store: UniqueID
        /// Its service.
        var part: HostPart
    }

    /// A disk of this host with its OSDs. It has none if their creation has failed, or if it is for journals.
    struct LocalDisk: Sendable {
        /// The name of its mount point, or of the directory of its only OSD.
        var name: String
        var osds: [LocalOSD]
        /// True if the disk's OSDs are in the OSD map, but this host has no record of the disk.
        var isAbsent = false

        var title: String { osds.isEmpty ? "the unused disk" : osds.map(\.id.description).joined(separator: ", ") }
    }

    let directory = HostUnits.directory
    let monitors: [Endpoint]
    let key: KeySource
    let connection: ClusterConnection
    let printMessage: @Sendable (String) -> Void

    var keys: DiskKeys { .monitors(monitors, key) }
    var administration: Administration { connection.silent }

    /// Connects to the cluster, and runs `body`.
    package static func with(
        monitors: [Endpoint], key: KeySource, printMessage: @escaping @Sendable (String) -> Void,
        _ body: (HostDisks) async throws(CommandError) -> Void
    ) async throws(CommandError) {
        guard HostUnits.areInstalled else {
            throw CommandError(
                errno: EOPNOTSUPP,
                "this host has no service for each daemon: run `nacre up --setup` on a new host, or else `nacre upgrade --services`. Without the package, use `nacre up --osd-disk`"
            )
        }
        try await ClusterConnection.with(monitors: monitors, key: key) { connection throws(CommandError) in
            let cluster = try await connection.map().cluster
            guard try Membership(in: HostUnits.directory)?.cluster ?? cluster == cluster else {
                throw CommandError(errno: EINVAL, "the monitors belong to another cluster than \(HostUnits.directory)")
            }
            try await body(HostDisks(monitors: monitors, key: key, connection: connection, printMessage: printMessage))
        }
    }

    /// Waits until no other command changes the list of disks.
    func lockDiskList() throws(CommandError) -> FileLock? {
        let path = "\(directory)/\(OSDDisks.lock)"
        if let lock = try FileLock(path, waits: false) { return lock }
        printMessage("waits for another `nacre disk` command")
        return try FileLock(path)
    }

    /// Fetches an OSD map that includes all changes acknowledged so far.
    func fetchNewestMap() async throws(CommandError) -> OSDMap {
        struct Stat: Report { var epoch: UInt32 }
        let newest: Stat = try await administration.report("osd stat")
        while true {
            let map = try await connection.map()
            if map.epoch.rawValue >= newest.epoch { return map }
            try await Poller(every: .milliseconds(50)).wait()
        }
    }

    // MARK: What the host has

    func localDisks() async throws(CommandError) -> [LocalDisk] {
        let disks = try OSDDisks(in: directory)
        return Dictionary(grouping: try await localOSDs()) { disks.sharedDisk(of: $0.name) ?? $0.name }
            .map { LocalDisk(name: $0.key, osds: $0.value.sorted { $0.id < $1.id }) }.sorted { $0.name < $1.name }
    }

    private func localOSDs() async throws(CommandError) -> [LocalOSD] {
        if let member = try Membership(in: directory) {
            return member.known.stores.map { LocalOSD(name: $0, id: $1.osd, store: $1.id, part: .osd($1.osd)) }
        }
        // Without `cluster.conf`, a service is named after its directory. Only the monitors know the OSD of a dead disk.
        struct Metadata: Codable {
            var id: Int32
            var hostname: String
            var osdFsid: String
            var osdData: String?
        }
        let all: [Metadata] = try await administration.report("osd metadata")
        return try LocalFile.entries(of: directory).compactMap { name in
            guard case .osd(let number) = HostPart(name) else { return nil }
            let path = LocalFile.resolvedPath("\(directory)/\(name)")
            if let known = all.first(where: { $0.hostname == HostName.current && $0.osdData == path }),
                let store = UniqueID(known.osdFsid)
            {
                return LocalOSD(name: name, id: OSDID(known.id), store: store, part: .osd(number))
            }
            return StoreDirectory.identity(in: "\(directory)/\(name)").map {
                LocalOSD(name: name, id: $0.osd, store: $0.store, part: .osd(number))
            }
        }
    }

    /// The OSDs that the map has on this host, although their disks were ejected, or the host was installed again.
    private func absentDisks(besides local: [LocalDisk]) async throws(CommandError) -> [LocalDisk] {
        let stores = Set(local.flatMap(\.osds).map(\.store))
        return try await fetchNewestMap().osdsInOrder.compactMap { id, record in
            guard record.machine == HostName.current, !record.isUp, !stores.contains(record.uuid) else { return nil }
            let name = "absent-\(id)"
            return LocalDisk(
                name: name, osds: [LocalOSD(name: name, id: id, store: record.uuid, part: .osd(id))], isAbsent: true)
        }
    }

    /// Finds a disk by an OSD, a device path or a directory that the user has typed. The disk called `other` is chosen
    /// only if no other disk matches.
    func findDisk(_ text: String, besides other: String? = nil, mayBeAbsent: Bool = true) async throws(CommandError)
        -> LocalDisk
    {
        var all = try await localDisks()
        if mayBeAbsent { all += try await absentDisks(besides: all) }
        if other != nil, let disk = try? await findDisk(text, among: all.filter { $0.name != other }),
            !disk.osds.isEmpty
        {
            return disk
        }
        return try await findDisk(text, among: all)
    }

    private func findDisk(_ text: String, among all: [LocalDisk]) async throws(CommandError) -> LocalDisk {
        let disks = try OSDDisks(in: directory)
        let map = try await fetchNewestMap()
        if case .osd(let id) = HostPart(text.hasPrefix("osd.") ? text : "osd." + text) {
            // The number of a removed OSD may have been given to a new one.
            let found = all.filter { $0.osds.contains { $0.id == id } }
            guard let disk = found.first(where: { $0.osds.contains { map.isRegistered($0) } }) ?? found.first else {
                let advice =
                    switch map.osds[id]?.machine {
                    case HostName.current: "`nacre disk add` brings an ejected disk back"
                    case let machine?: "run this command on \(machine)"
                    case nil: "see `nacre disk ls`"
                    }
                throw CommandError(errno: ENOENT, "\(id) is not on this host: " + advice)
            }
            guard disk.osds.count == 1 else {
                throw CommandError(
                    errno: EINVAL,
                    "\(disk.title) share a disk: name that instead, as \(disks.currentPath(of: disk.name) ?? "\(directory)/\(disk.name)")"
                )
            }
            return disk
        }
        let path = LocalFile.resolvedPath(text) ?? text, name = disks.name(ofDisk: path)
        let present = all.first { $0.name == name || LocalFile.resolvedPath("\(directory)/\($0.name)") == path }
        // A dead disk can be matched only by its former name.
        let dead = all.filter { disk in
            disks.disks[disk.name]?.path == path && !disk.osds.contains { map.isRegistered($0) && map.isUp($0.id) }
        }
        let unused = name.map { LocalDisk(name: $0, osds: []) }
        guard let disk = present ?? (dead.count == 1 ? dead[0] : nil) ?? unused else {
            throw CommandError(
                errno: ENOENT,
                "\(text) is not the disk of an OSD of this host: give its OSD, as `nacre disk ls` shows it")
        }
        return disk
    }

    // MARK: Opening

    /// Mounts the disks of an OSD's service, and retries until the timeout. Controllers, multipath and LVM may provide a
    /// disk late, and the monitors may have no quorum yet.
    package static func open(_ id: OSDID, keys: DiskKeys, timeout: Duration) async throws(CommandError) {
        let directory = HostUnits.directory, poller = Poller(every: .seconds(1), timeout: timeout)
        let name: String
        if let member = try Membership(in: directory) {
            guard let known = member.known.name(of: id) else {
                throw CommandError(errno: ENOENT, "\(id) is not on this host")
            }
            // Do not wait for the disk of a removed OSD.
            if member.known.stores[known]?.isRemoved == true {
                try? await OSDDisks(in: directory).attach(known, keys: keys)
                return
            }
            name = known
        } else {
            name = "\(id)"
        }
        while true {
            do throws(CommandError) { return try await OSDDisks(in: directory).attach(name, keys: keys) } catch {
                guard try await poller.wait() else { throw CommandError(errno: error.errno, "\(id): \(error)") }
            }
        }
    }

    /// Decrypts a disk on any machine, and returns the path of the decrypted device.
    package static func unlock(_ path: String, keys: DiskKeys) async throws(CommandError) -> String {
        guard access(path, R_OK) == 0 else { throw LocalFile.failure(path) }
        let device = EmptyDisk(path: path)
        guard case .encrypted(let id) = device.owner else {
            throw CommandError(errno: EINVAL, "\(path) is not a disk that Nacre has encrypted")
        }
        if !EncryptedDisk.isOpen(id) { try EncryptedDisk(disk: device, id: id).open(key: try await keys.key(of: id)) }
        return EncryptedDisk.decryptedDevice(of: id).path
    }
}

extension OSDMap {
    /// False if the OSD was removed, even if another one has its number.
    func isRegistered(_ osd: HostDisks.LocalOSD) -> Bool { osds[osd.id]?.uuid == osd.store }
}
