import CSupport
import ClusterMap
import CommandSupport
import Commands
import Glibc
import Reports
import Synchronization
import Monitor
import OSD
import ObjectStore
import RADOS
import Reports
import Wire

/// The choices for new disks.
package struct NewDiskOptions: Sendable {
    /// Nil for one OSD on each disk.
    package var osdsPerDisk: Int?
    /// Nil follows the cluster's setting.
    package var encrypts: Bool?
    /// A device or a directory for the journals and the metadata.
    package var journal: String?
    package var journalSize: ByteCount?
    package var capacity: ByteCount?
    /// Asks the user to confirm wiping a disk with the described contents, and throws if the user declines. If nil, no
    /// disk is wiped.
    package var confirmWipe: (@Sendable (_ disk: String, _ content: String) throws(CommandError) -> Void)?

    package init() {}
}

extension HostDisks {
    /// A disk that the user has named, after all checks.
    fileprivate enum Candidate {
        /// This host has already recorded the disk under this name.
        case known(String)
        case empty(OSDDisks.Disk)
        /// The disk has data, and the user has agreed to wipe it.
        case wiped(OSDDisks.Disk)
        /// The disk comes from another host, and holds OSDs of this cluster.
        case moved(OSDDisks.Disk, UsedDisk)
    }

    /// `nacre disk add`.
    package func add(_ paths: [String], _ options: NewDiskOptions) async throws(CommandError) {
        try await startOSDs(try await createOSDs(paths, options))
    }

    func startOSDs(_ disks: [LocalDisk]) async throws(CommandError) {
        for osd in disks.flatMap(\.osds) {
            let started: Void? = try? await blocking { () throws(CommandError) in try HostUnits.enable(osd.part) }
            guard started != nil, try await fetchNewestMap().isUp(osd.id) else {
                throw CommandError(errno: EIO, "\(osd.id) does not start: see `journalctl -u \(osd.part.unit)`")
            }
            printMessage("\(osd.id) is up")
        }
    }

    /// Checks all disks, and then creates their OSDs, without starting them. `rebuilt` is an unmounted disk of this host
    /// that may be wiped.
    func createOSDs(_ paths: [String], _ options: NewDiskOptions, rebuilding rebuilt: LocalDisk? = nil)
        async throws(CommandError) -> [LocalDisk]
    {
        let lock = try lockDiskList()
        defer { withExtendedLifetime(lock) {} }
        var disks = try OSDDisks(in: directory)
        let map = try await fetchNewestMap(), count = options.osdsPerDisk ?? 1
        if options.journal != nil, let refusal = map.level.refusal(of: .separateJournals, subject: "--journal") {
            throw CommandError(errno: EOPNOTSUPP, refusal)
        }
        var encrypts = options.encrypts ?? false
        if options.encrypts == nil { encrypts = await administration.encryptsNewDisks }
        var resolved: [String] = [], candidates: [Candidate] = []
        for path in paths + [options.journal].compactMap(\.self) {
            guard let real = LocalFile.resolvedPath(path) else {
                throw CommandError(errno: errno, "there is no disk \(path): \(String(cString: strerror(errno)))")
            }
            guard !resolved.contains(real) else { throw CommandError(errno: EINVAL, "the disk \(path) is named twice") }
            let isJournal = resolved.count == paths.count
            resolved.append(real)
            if let rebuilt, !isJournal {
                _ = try EmptyDisk(path: real).describeContents(for: count)
                candidates.append(try confirmWiping(real, which: "holds \(rebuilt.title)", encrypts: encrypts, options))
            } else {
                candidates.append(
                    try await classifyCandidate(real, isJournal: isJournal, encrypts: encrypts, options, disks, map))
            }
        }
        try requireJournalDevices(of: candidates, disks)
        for candidate in candidates { try await prepare(candidate) }

        var fastDirectory: String?
        if options.journal != nil, let journal = candidates.popLast() {
            fastDirectory = try await recordAndMountJournalDisk(journal, in: &disks)
        }
        var names: [String] = []
        for candidate in candidates { names.append(try recordDataDisk(candidate, count, in: &disks, map)) }
        for name in names {
            let shared = disks.osds(on: name)
            for osd in shared.isEmpty ? [name] : shared { try await createOSD(osd, on: disks, fastDirectory, options) }
        }
        return try await localDisks().filter { names.contains($0.name) }
    }

    // MARK: Checks

    /// What `createOSDs` would wipe. Nothing is examined unless the options allow wiping.
    func disksToWipe(_ paths: [String], _ options: NewDiskOptions) async throws(CommandError) -> [Plan.Item] {
        guard options.confirmWipe != nil else { return [] }
        let lock = try lockDiskList(), wiped = Mutex<[(path: String, content: String)]>([])
        defer { withExtendedLifetime(lock) {} }
        let (disks, map) = (try OSDDisks(in: directory), try await fetchNewestMap())
        var options = options
        options.confirmWipe = { path, content in wiped.withLock { $0.append((path, content)) } }
        for (index, path) in (paths + [options.journal].compactMap(\.self)).enumerated() {
            guard let real = LocalFile.resolvedPath(path) else { continue }
            _ = try await classifyCandidate(real, isJournal: index == paths.count, encrypts: false, options, disks, map)
        }
        return wiped.withLock { $0 }.map { Self.contents(of: $0.path, $0.content) }
    }

    private func classifyCandidate(
        _ path: String, isJournal: Bool, encrypts: Bool, _ options: NewDiskOptions, _ disks: OSDDisks, _ map: OSDMap
    ) async throws(CommandError) -> Candidate {
        let count = isJournal ? 1 : options.osdsPerDisk ?? 1
        if let name = disks.name(ofDisk: path) {
            try await validateKnownDisk(
                name, at: path, isJournal: isJournal, encrypts: isJournal ? encrypts : options.encrypts, disks, map)
            if !isJournal { _ = try disks.validate([path], for: options.osdsPerDisk) }
            return .known(name)
        }
        guard SysfsDevice(node: path) != nil else {
            guard !encrypts else { throw OSDDisks.cannotEncryptError(path) }
            try Up.checkVisibleToService(path)
            // The journals of several OSDs share a directory.
            if isJournal, (try? LocalFile.entries(of: path)) != nil {
                return .empty(.init(path: path, kind: .directory))
            }
            return .empty(.init(path: path, kind: try disks.kind(of: path, for: count)))
        }
        let device = EmptyDisk(path: path)
        guard var content = try device.describeContents(for: count) else {
            return .empty(Self.newDisk(path, encrypts: encrypts))
        }
        // After a disk has grown, its ownership mark is no longer at the end. So examine every disk with an ext4 file
        // system.
        if let kind = device.owner ?? device.fileSystemID.map(OSDDisks.Kind.device) {
            let isMarked = device.owner != nil
            var used: UsedDisk?
            do throws(CommandError) { used = try await UsedDisk(device, kind, in: map, keys: keys) } catch {
                guard error.errno == ENOKEY || error.errno == EIO, options.confirmWipe != nil || !isMarked else {
                    throw error
                }
            }
            if let used, !used.osds.isEmpty {
                try validateMovedDisk(used, kind, at: path, isJournal: isJournal, options, map)
                return .moved(.init(path: path, kind: kind), used)
            }
            if isMarked {
                content =
                    used == nil
                    ? "belongs to an OSD, and cannot be read"
                    : "holds an OSD that was removed, or one of another cluster"
            }
        }
        return try confirmWiping(path, which: content, encrypts: encrypts, options)
    }

    /// Refuses a disk with data, unless the user confirms.
    private func confirmWiping(_ path: String, which content: String, encrypts: Bool, _ options: NewDiskOptions)
        throws(CommandError) -> Candidate
    {
        guard let confirmWipe = options.confirmWipe else { throw Self.wipeRequiredError(path, which: content) }
        try confirmWipe(path, content)
        return .wiped(Self.newDisk(path, encrypts: encrypts))
    }

    static func wipeRequiredError(_ path: String, which content: String) -> CommandError {
        CommandError(
            errno: EEXIST, "the disk \(path) \(content): nothing was changed. If nobody needs that, add --wipe")
    }

    private static func newDisk(_ path: String, encrypts: Bool) -> OSDDisks.Disk {
        var random = SystemRandomNumberGenerator()
        let id = UniqueID(using: &random)
        return OSDDisks.Disk(path: path, kind: encrypts ? .encrypted(id) : .device(id))
    }

    private func validateKnownDisk(
        _ name: String, at path: String, isJournal: Bool, encrypts: Bool?, _ disks: OSDDisks, _ map: OSDMap
    ) async throws(CommandError) {
        guard name.hasPrefix(OSDDisks.journalPrefix) == isJournal else {
            throw CommandError(
                errno: EBUSY, "the disk \(path) is in use for \(isJournal ? "data" : "journals"): give another one")
        }
        guard encrypts != true || disks.disks[name]?.kind.isEncrypted == true else {
            let advice = isJournal ? "give another one as --journal" : "replace it to encrypt its data"
            throw CommandError(errno: EEXIST, "the disk \(path) is in use without encryption: " + advice)
        }
        if let removed = try await localDisks().first(where: { $0.name == name })?.osds.first(where: {
            !map.isRegistered($0)
        }) {
            throw CommandError(
                errno: EEXIST, "the disk \(path) holds the removed \(removed.id): run `nacre disk rm \(path)` first")
        }
    }

    private func validateMovedDisk(
        _ used: UsedDisk, _ kind: OSDDisks.Kind, at path: String, isJournal: Bool, _ options: NewDiskOptions,
        _ map: OSDMap
    ) throws(CommandError) {
        let subject =
            "the disk \(path) belongs to \(used.osds.map(\.description).joined(separator: ", ")) of this cluster"
        func refusal(_ advice: String) -> CommandError { CommandError(errno: EBUSY, "\(subject): \(advice)") }
        guard options.confirmWipe == nil else {
            throw refusal("it is not wiped. To use its data here, leave out --wipe")
        }
        if let up = used.osds.first(where: { map.isUp($0) }) {
            throw refusal("\(up) is running, so this may be a copy")
        }
        guard used.journals.isEmpty != isJournal else {
            throw refusal(isJournal ? "it has data, not journals" : "give it as --journal")
        }
        guard options.encrypts != true || kind.isEncrypted else {
            throw refusal("it is not encrypted. Add it, and then replace it")
        }
    }

    /// Refuses a disk from another host if its journal device is missing.
    private func requireJournalDevices(of candidates: [Candidate], _ disks: OSDDisks) throws(CommandError) {
        var present = Set(disks.disks.keys)
        for case .moved(let disk, let used) in candidates where !used.journals.isEmpty {
            present.insert(Self.journalName(of: disk))
        }
        for case .moved(_, let used) in candidates {
            guard let store = used.stores.first(where: { $0.journal.map { !present.contains($0) } ?? false }) else {
                continue
            }
            throw CommandError(
                errno: ENODEV, "\(store.osd) has its journal on another device: move that too, and give it as --journal"
            )
        }
    }

    private static func journalName(of disk: OSDDisks.Disk) -> String {
        OSDDisks.journalPrefix + (disk.kind.id?.description.prefix(8) ?? "")
    }

    // MARK: Changes

    /// Commits the key of a new disk, and then wipes it if that was confirmed.
    private func prepare(_ candidate: Candidate) async throws(CommandError) {
        switch candidate {
        case .known, .moved: return
        case .empty(let disk), .wiped(let disk):
            if case .encrypted(let id) = disk.kind {
                try EncryptedDisk.requireCryptsetup()
                try await keys.createKey(of: id, for: disk.path)
                printMessage(DiskKeys.notice(for: disk.path))
            }
            guard case .wiped = candidate, let id = disk.kind.id else { return }
            let device = EmptyDisk(path: disk.path), former = device.owner
            try device.wipe(for: id)
            try await deleteKey(of: former)
            printMessage("wiped \(disk.path)")
        }
    }

    /// Deletes the key of a disk that was wiped.
    func deleteKey(of kind: OSDDisks.Kind?) async throws(CommandError) {
        guard case .encrypted(let id) = kind else { return }
        do throws(CommandError) {
            _ = try await administration.sendChange("disk key rm", ["id": "\(id)", "yes-i-really-mean-it": "true"])
        } catch {
            guard error.errno == ENOENT else { throw error }
        }
    }

    /// Records and mounts the disk for journals. Returns its directory.
    private func recordAndMountJournalDisk(_ candidate: Candidate, in disks: inout OSDDisks) async throws(CommandError)
        -> String
    {
        let name: String
        switch candidate {
        case .known(let known): name = known
        case .empty(let disk), .wiped(let disk), .moved(let disk, _):
            guard disk.kind.id != nil else { return disk.path }
            name = Self.journalName(of: disk)
            if case .moved = candidate { try OSDDisks.makeMountPoint("\(directory)/\(name)") }
            try disks.assign(disk, to: [name])
        }
        try await disks.attach(name, keys: keys)
        return "\(directory)/\(name)"
    }

    /// Records a disk for OSDs, and returns its name.
    private func recordDataDisk(_ candidate: Candidate, _ count: Int, in disks: inout OSDDisks, _ map: OSDMap)
        throws(CommandError) -> String
    {
        let names: [String]
        switch candidate {
        case .known(let name): return name
        case .empty(let disk), .wiped(let disk):
            names = try disks.unusedNames(count, in: map)
            try disks.assign(disk, to: names)
        case .moved(let disk, let used):
            names = try disks.unusedNames(used.stores.count, in: map, preferring: used.osds)
            let folders = used.stores.compactMap(\.folder)
            try disks.assign(disk, to: names, folders: folders.isEmpty ? nil : folders)
        }
        return disks.sharedDisk(of: names[0]) ?? names[0]
    }

    /// Creates OSDs in the data directory itself, until the host has this many.
    func addDirectoryOSDs(upTo count: Int, _ options: NewDiskOptions) async throws(CommandError) {
        let lock = try lockDiskList()
        defer { withExtendedLifetime(lock) {} }
        let map = try await fetchNewestMap(), disks = try OSDDisks(in: directory)
        let present = try await localDisks().flatMap(\.osds).count(where: map.isRegistered)
        let names = try disks.unusedNames(max(0, count - present), in: map)
        for name in names { try await createOSD(name, on: disks, nil, options, besides: names) }
        try await startOSDs(try await localDisks().filter { names.contains($0.name) })
    }

    /// Mounts the OSD's disk, creates its store unless it has one, and records it.
    private func createOSD(
        _ name: String, on disks: OSDDisks, _ fastDirectory: String?, _ options: NewDiskOptions,
        besides others: [String] = []
    ) async throws(CommandError) {
        let path = "\(directory)/\(name)"
        try await disks.attach(name, keys: keys)
        guard try Membership(in: directory)?.known.stores[name] == nil else { return }
        let isComplete = access(path + "/formatting", F_OK) != 0
        if StoreDirectory.identity(in: path) != nil, isComplete {
            // The service user may have had a different UID on the disk's former host.
            let owner = ["chown", "--recursive", "--reference", directory, path + "/"]
            try Subprocess.require(
                owner + (access(path + "/fast", F_OK) == 0 ? [path + "/fast/", path + "/fast/.."] : []),
                from: "coreutils")
        } else {
            var configuration = OSDConfiguration(
                directory: path, monitors: monitors, listen: Endpoint(host: "127.0.0.1", port: 0),
                machine: HostName.current)
            (configuration.capacity, configuration.journalSize) = (options.capacity, options.journalSize)
            (configuration.key, configuration.fastDirectory) = (key.entry, fastDirectory)
            configuration.waivesEncryption = options.encrypts == false
            let names = Set(try await localDisks().flatMap(\.osds).map(\.name) + others + [name])
            disks.assignCapacityShare(&configuration, of: name, among: Array(names))
            if let fastDirectory { nacre_give_to_owner(directory, fastDirectory) }
            try await RunningDaemon.createOSD(configuration)
        }
        guard let store = StoreDirectory.identity(in: path) else {
            throw CommandError(errno: EIO, "the new store in \(path) cannot be read")
        }
        try Membership.change(in: directory) {
            $0.updateKnownDaemons { $0.add(.init(id: store.store, osd: store.osd), in: name) }
        }
        printMessage("\(store.osd) is on \(disks.currentPath(of: disks.sharedDisk(of: name) ?? name) ?? path)")
    }
}

extension OSDDisks {
    static func cannotEncryptError(_ directory: String) -> CommandError {
        CommandError(
            errno: EINVAL,
            "\(directory) is not a block device, so it cannot be encrypted: give a device, or --no-encrypt")
    }
}

extension Administration {
    /// Whether the cluster's setting requires encrypted disks. Even if the setting cannot be read here, the monitors
    /// refuse an OSD that violates it.
    var encryptsNewDisks: Bool {
        get async {
            let reply: SingleValueReport<String>? = try? await report(
                "config get", ["who": "mon", "key": "osd_encrypt_disks"])
            return reply?.value == "true"
        }
    }
}
