import CSupport
import CommandSupport
import Commands
import Glibc
import Logging
import OSD
import Tasks

/// `nacre up` as a service that does not run as root. The steps that require root run beforehand: once when the host is
/// set up, and at each start for its disks.
extension Up {
    /// The directory with all data of the service.
    package static let serviceDirectory = HostUnits.directory

    /// The service's settings `ProtectHome` and `PrivateTmp` hide these directories from it.
    private static let hiddenFromService = ["/home", "/root", "/run/user", "/tmp", "/var/tmp"]
    /// How long to wait for a missing disk during the first minutes after a boot.
    private static let lateDiskTimeout: Duration = .seconds(30)
    private static let bootSeconds = 300

    /// Runs before each start of the service. Mounts the disks that were given to OSDs, and lets commands find the
    /// cluster. Failures are logged.
    package static func prepare(_ directory: String) async throws(CommandError) {
        do throws(CommandError) { try linkDefaultCluster(to: directory) } catch {
            DaemonLog.logger("up").error("\(error.description)")
        }
        // With separate services, each disk is mounted by its own service.
        guard !HostUnits.areInstalled else { return }
        let disks = try OSDDisks(in: directory)
        var uptime = timespec()
        clock_gettime(CLOCK_BOOTTIME, &uptime)
        // systemd does not wait for disks that a controller, multipath or LVM provides late.
        let poller = Poller(every: .milliseconds(500), timeout: uptime.tv_sec < bootSeconds ? lateDiskTimeout : .zero)
        await withTaskGroup { group in
            for (name, disk) in disks.disks {
                guard case .device = disk.kind else { continue }
                group.addTask {
                    do throws(CommandError) {
                        try await poller.retry(on: ENODEV) { try await disks.attach(name) }
                    } catch {
                        DaemonLog.logger("up").error("\(directory)/\(name): \(error.description)")
                    }
                }
            }
        }
    }

    package var isService: Bool { Self.absolute(directory) == Self.serviceDirectory }

    /// Refuses a directory for an OSD that the service could not see.
    static func checkVisibleToService(_ path: String) throws(CommandError) {
        for location in hiddenFromService where (path + "/").hasPrefix(location + "/") {
            throw CommandError(
                errno: EINVAL, "the service cannot see \(path): choose a directory outside \(location), such as in /srv"
            )
        }
    }

    /// Makes the cluster known to commands, and gives each daemon a service.
    func finishSetup() throws(CommandError) {
        try Self.linkDefaultCluster(to: directory)
        if isService, HostUnits.areAvailable { try HostUnits.install() }
        guard token == nil else { return }
        printMessage("To be able to undo removals for a day, run `nacre config set global undo_period 1d`.")
    }

    /// Whether this start ends by giving each daemon a service.
    var setsUpServices: Bool { isSetup && isService && HostUnits.areAvailable }

    /// The given disks that hold OSDs unknown to this host, for example after the operating system was reinstalled.
    func usedDisks() throws(CommandError) -> [String] {
        // A start that has joined and then failed is repeated without a token.
        let isMember = try Membership(in: directory)?.isSingleHost == false
        guard token != nil || isMember && !setsUpServices else { return [] }
        let known = try OSDDisks(in: directory)
        return disks.filter { path in
            guard let path = LocalFile.resolvedPath(path), SysfsDevice(node: path) != nil else { return false }
            return EmptyDisk(path: path).owner != nil && known.name(ofDisk: path) == nil
        }
    }

    /// Records the OSDs of used disks, so that their services start them.
    func importUsedDisks(_ paths: [String], _ clusterContext: ClusterContext) async throws(CommandError) {
        guard !paths.isEmpty else { return }
        do throws(CommandError) {
            try await HostDisks.with(
                monitors: clusterContext.monitors, key: clusterContext.key, printMessage: printMessage
            ) { host throws(CommandError) in _ = try await host.createOSDs(paths, NewDiskOptions()) }
        } catch {
            throw CommandError(
                errno: error.errno,
                "this host has joined without its used disks: start it, and use `nacre disk add`, which says: \(error)")
        }
        try HostUnits.update()
    }

    /// Runs when `nacre.service` starts on a host with one service per daemon. Starts these services, and then adds the
    /// OSDs that the options request. If adding fails, the other daemons continue.
    package func startServices() async throws(CommandError) {
        var member = try Membership(in: directory)
        if var known = member?.known {
            try OSDDirectories.rename(in: directory, &known, besides: Set(try OSDDisks(in: directory).disks.keys)) {
                known throws(CommandError) in
                try Membership.change(in: directory) { $0.known.stores = known.stores }
            }
        } else if try !LocalFile.entries(of: directory).contains(where: { $0 == "mon" || $0.hasPrefix("osd.") }) {
            member = try requireMembership()
        }
        try HostUnits.update(servesS3: s3 != nil)
        try HostUnits.systemctl("start", "nacre.target")
        if let member, !location.isEmpty {
            do throws(CommandError) {
                try await applyLocation(try await existingCluster(member), timeout: .seconds(30))
            } catch {
                DaemonLog.logger("up").error("the host keeps its location: \(error.description)")
            }
        }
        guard let member, !disks.isEmpty || osds ?? 0 > member.known.stores.values.count(where: { !$0.isRemoved })
        else { return }
        var options = NewDiskOptions()
        (options.osdsPerDisk, options.encrypts, options.journalSize, options.capacity) = (
            osdsPerDisk, encrypts, journalSize, capacity
        )
        do throws(CommandError) {
            let clusterContext = try await existingCluster(member), known = try OSDDisks(in: directory)
            // A known disk may have died.
            let new = disks.filter { path in
                !known.disks.values.contains { $0.path == LocalFile.resolvedPath(path) ?? path }
            }
            try await HostDisks.with(
                monitors: clusterContext.monitors, key: clusterContext.key, printMessage: printMessage
            ) { host throws(CommandError) in
                try await host.add(new, options)
                if let osds { try await host.addDirectoryOSDs(upTo: osds, options) }
            }
        } catch {
            DaemonLog.logger("up").error("no OSD was added: \(error.description)")
        }
    }

    /// Locks the directory until this process exits. Throws if another process uses it, before anything is changed.
    /// Daemons that run alone share the lock, and lock their own directories.
    func lockDirectory(isShared: Bool = false) throws(CommandError) {
        let descriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0, flock(descriptor, (isShared ? LOCK_SH : LOCK_EX) | LOCK_NB) != 0 else { return }
        let isTaken = errno == EWOULDBLOCK
        close(descriptor)
        guard isTaken else { return }
        let advice =
            isService ? ", with `systemctl stop nacre`" + (disks.isEmpty ? "" : ", or use `nacre disk add`") : ""
        throw CommandError(
            errno: EBUSY, "the directory \(directory) is in use by another `nacre up`: stop it first" + advice)
    }

    /// Prints how commands find the cluster. After a setup of the host, they find it automatically.
    func printClientSetup() {
        guard !isSetup else { return }
        let path = Self.absolute(directory)
        printMessage(
            """
            Commands find the cluster with

                export NACRE_CONF=\(path)/\(Membership.clusterFile) NACRE_KEYRING=\(path)/\(Membership.keyring)

            """)
    }

    /// Makes this cluster the default for commands on this host. Existing files are not replaced.
    static func linkDefaultCluster(to directory: String) throws(CommandError) {
        if mkdir(KeyFiles.directory, 0o755) != 0, errno != EEXIST { throw failure(KeyFiles.directory) }
        for (link, file) in [
            (MonitorAddresses.defaultFile(), Membership.clusterFile), (KeyFiles.defaultFile, Membership.keyring),
        ] {
            let target = "\(absolute(directory))/\(file)"
            guard symlink(target, link) != 0 else { continue }
            guard errno == EEXIST else { throw failure(link) }
            if LocalFile.target(ofLink: link) != target {
                DaemonLog.logger("up").warning("commands use \(link), which does not point to \(target)")
            }
        }
    }

    private static func failure(_ path: String) -> CommandError {
        let code = errno
        return CommandError(errno: code, "cannot make \(path): \(String(cString: strerror(code)))")
    }

    private static func absolute(_ path: String) -> String { LocalFile.resolvedPath(path) ?? path }
}
