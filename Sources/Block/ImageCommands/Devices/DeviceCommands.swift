import ArgumentParser
import CommandSupport
@preconcurrency import Glibc
import KernelMapping
import RBD
import Reports
import Wire

struct DeviceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "device",
        abstract: "Use images as block devices of this host.",
        discussion: """
            The kernel's nbd driver provides the device, and the gateway of this host, `nacre nbd`, serves it. While \
            the gateway is away, I/O waits, and then continues. With --device-type vhost-user, the gateway serves the \
            image to a virtual machine through shared memory instead.
            """,
        subcommands: [
            MapCommand.self, UnmapCommand.self, List.self, Attach.self, Detach.self, Resize.self, Keep.self,
        ])
}

/// The kind of a device.
enum DeviceType: String, CaseIterable, ExpressibleByArgument {
    case nbd, krbd
    case vhostUser = "vhost-user"
}

/// The options of all commands on devices.
struct DeviceTypeOptions: ParsableArguments {
    @Option(
        name: [.customShort("t"), .long],
        help: "nbd and krbd both mean a device of the kernel. vhost-user is a socket for a virtual machine.")
    var deviceType = DeviceType.nbd

    var isVhostUser: Bool { deviceType == .vhostUser }

    /// Throws EINVAL if an option of vhost-user disks is given for a device of the kernel.
    func requireVhostUser(for option: String, _ value: String?) throws(CommandError) {
        guard value != nil, !isVhostUser else { return }
        throw CommandError(errno: EINVAL, "\(option) does not apply to kernel devices: add --device-type vhost-user")
    }

    func refuseVhostUser(for what: String, _ advice: String) throws(CommandError) {
        if isVhostUser { throw CommandError(errno: EINVAL, "\(what) does not apply to vhost-user: \(advice)") }
    }
}

/// The options that choose between the kernel's devices and the vhost-user disks of a gateway.
struct DeviceScopeOptions: ParsableArguments {
    @OptionGroup var type: DeviceTypeOptions
    @Option(help: ArgumentHelp(Self.gatewayHelp, valueName: "dir")) var gateway: String?

    static let gatewayHelp = """
        For vhost-user: the gateway's --data directory. Default: the directory of the cluster's file if a gateway uses \
        it, or else /var/lib/nacre.
        """

    /// Nil for the kernel's devices.
    func vhostUserClient(_ cluster: ClusterOptions) throws(CommandError) -> VhostUserClient? {
        try type.requireVhostUser(for: "--gateway", gateway)
        return type.isVhostUser ? try VhostUserClient(gateway: gateway, cluster) : nil
    }
}

/// The option that selects the virtual machine to be notified of a resize.
struct MachineOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The QMP socket of a QEMU virtual machine that has the image as a disk: it then gets the new size, too.",
            valueName: "path"))
    var qmp: String?
}

/// Device options of Ceph's `rbd` that Nacre does not support. The error for each suggests an alternative.
struct UnsupportedDeviceOptions: ParsableArguments {
    @Flag(help: .hidden) var exclusive = false
    @Flag(help: .hidden) var quiesce = false
    @Option(help: .hidden) var quiesceHook: String?

    func validate() throws {
        if exclusive {
            throw CommandError(
                errno: ENOTSUP,
                """
                --exclusive is not possible for devices: the host that writes to an image last owns it, see `rbd lock \
                ls`
                """
            )
        }
        if quiesce || quiesceHook != nil {
            throw CommandError(
                errno: ENOTSUP, "--quiesce is not possible: run fsfreeze before a snapshot, and after it")
        }
    }
}

/// The options for creating or connecting a device.
struct MappingOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            """
            The gateway that serves the image. If you give several, separated by commas, the next one is used when the \
            first is away. Default: /run/nacre/nbd.sock, or 127.0.0.1:10809 if that does not exist. \
            \(DeviceScopeOptions.gatewayHelp)
            """, valueName: "path or host:port"))
    var gateway: String?
    @Option(
        name: [.customShort("o"), .long],
        help: ArgumentHelp(
            """
            Separated by commas: ro, device=/dev/nbdN, attachment=NUMBER (see `rbd attachment`), wait-for-space (writes \
            wait when the pool is full, instead of failing), reattach-timeout=SECONDS (how long I/O waits for a gateway \
            before it fails; default: a day), io-timeout=SECONDS (after which a request is sent again; default: \
            never). For unmap: force.
            """, valueName: "options"))
    var options: [String] = []
    @Flag(help: "Make the device read-only.") var readOnly = false
    @Flag(help: "Also show the identity of the image, which a rename does not change.") var showCookie = false
    @Option(help: ArgumentHelp("Refuse the image if it has another identity.", valueName: "cookie")) var cookie: String?
    @OptionGroup var foreign: UnsupportedDeviceOptions
    @OptionGroup var type: DeviceTypeOptions

    func parsed(device: String? = nil) throws(CommandError) -> DeviceOptions {
        try DeviceOptions(options, device: device, isReadOnly: readOnly, cookie: cookie)
    }

    func show(_ device: MappedDevice, _ output: Output) {
        output.show(DeviceRow(device)) { _ in
            showCookie ? "\(device.path) \(device.backend.identity)" : device.path
        }
    }
}

struct MapCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "map", abstract: "Map an image, or a snapshot of it, to a block device.",
        discussion: """
            Prints the device. With --all, it maps the images in the map file, which has one image per line, followed \
            by the options of -o. With --device-type vhost-user, it prints a socket, which lasts until it is unmapped.
            """)
    @OptionGroup var target: SnapshotOptionsGroup
    @OptionGroup var mapping: MappingOptions
    @Option(help: "The device to use. Default: one that is free.") var device: String?
    @Flag(help: "Map all images in the map file that are not mapped yet.") var all = false
    @Option(help: "The map file.") var mapFile = "/etc/nacre/map"
    @Option(
        help: ArgumentHelp(
            "For vhost-user: the user who may connect, besides root and the gateway's user.", valueName: "user"))
    var owner: String?
    @Option(
        help: ArgumentHelp(
            "For vhost-user: the serial number that the guest sees. Default: the last 20 bytes of the image's name.",
            valueName: "text"))
    var serial: String?
    @OptionGroup var clientOptions: ClientOptions

    func run() async throws {
        try mapping.type.requireVhostUser(for: "--owner", owner)
        try mapping.type.requireVhostUser(for: "--serial", serial)
        if mapping.type.isVhostUser { return try await mapVhostUser() }
        if all { return try mapAll() }
        let options = try mapping.parsed(device: device)
        let (spec, id) = (try target.imageOrSnapshotSpec, try await namedCluster())
        mapping.show(try HostDevices().map(spec, at: mapping.gateway, options, of: id), clientOptions.output)
    }

    /// The id of the cluster, if the user names one. The image must not come from another.
    private func namedCluster() async throws -> String? {
        var id: String?
        if clientOptions.cluster.isNamed {
            try await clientOptions.withCluster { id = try await $0.cluster.map().cluster.description }
        }
        return id
    }

    private func mapVhostUser() async throws {
        if all { try mapping.type.refuseVhostUser(for: "--all", "map each image once, and the gateway keeps it") }
        if device != nil { try mapping.type.refuseVhostUser(for: "--device", "use the socket that is printed") }
        let options = try VhostUserOptions(mapping.options, owner: owner, serial: serial, isReadOnly: mapping.readOnly)
        let spec = try target.imageOrSnapshotSpec.description
        let client = try VhostUserClient(gateway: mapping.gateway, clientOptions.cluster)
        let id = try await namedCluster()
        for disk in try client.send(.map(spec: spec, options: options, cookie: mapping.cookie, cluster: id)) {
            clientOptions.output.show(VhostUserRow(disk)) {
                mapping.showCookie ? "\($0.device) \($0.cookie)" : $0.device
            }
            for warning in client.warnings(about: disk) { Terminal.printError("nacre: \(warning)\n") }
        }
    }

    /// Continues after a failure, and throws all failures at the end.
    private func mapAll() throws(CommandError) {
        let text = try LocalFile.text(mapFile, atMost: MappingLimits.mapFileBytes, what: "a map file")
        func lineError(_ line: Int, _ reason: String) -> CommandError {
            CommandError(errno: EINVAL, "\(mapFile), line \(line): \(reason)")
        }
        var images: [(ImageSpec, DeviceOptions)] = []
        do throws(MapFile.LineError) {
            for entry in try MapFile(text).entries {
                do throws(CommandError) {
                    images.append(
                        (
                            try ImageSpec(spec: entry.spec),
                            try DeviceOptions(entry.options.isEmpty ? [] : [entry.options])
                        ))
                } catch {
                    throw MapFile.LineError(line: entry.line, error.description)
                }
            }
        } catch {
            throw lineError(error.line, error.description)
        }
        let devices = HostDevices()
        var failures: [CommandError] = []
        for (spec, options) in images {
            do throws(CommandError) {
                _ = try devices.map(spec, at: mapping.gateway, options, reusesExistingDevice: true)
            } catch {
                // An image that is already mapped does not need a gateway now.
                guard !devices.table.devices().contains(where: { $0.backend.export == spec.description }) else {
                    continue
                }
                failures.append(error)
            }
        }
        try HostDevices.failIfAny(with: failures)
    }
}

struct UnmapCommand: AsyncParsableCommand, TargetArguments {
    static let configuration = CommandConfiguration(
        commandName: "unmap", abstract: "Unmap an image from its block device.",
        discussion: """
            Refused while the device is in use. -o force unmaps it anyway, and data that was not written yet is lost.
            """)
    @Argument(help: ArgumentHelp("The image, its snapshot, or the device.", valueName: "image-or-device"))
    var target: String?
    @OptionGroup var location: PoolAndImageOptions
    @Option(help: "The snapshot's name.") var snap: Name?
    @Option(
        name: [.customShort("o"), .long],
        help: ArgumentHelp("force: also while it is in use.", valueName: "options"))
    var options: [String] = []
    @Flag(help: "Unmap all devices of this type.") var all = false
    @OptionGroup var scope: DeviceScopeOptions
    @OptionGroup var clientOptions: ClientOptions

    private var spec: ImageSpec {
        get throws(CommandError) {
            try ImageSpec(
                spec: target, pool: location.pool, namespace: location.namespace, image: location.image, snapshot: snap)
        }
    }
    var targets: [String] { get throws { [try spec.description] } }

    func run() async throws {
        if let client = try scope.vhostUserClient(clientOptions.cluster) { return try unmap(at: client) }
        let devices = HostDevices()
        let options = try DeviceOptions(options)
        guard all else {
            let isDevice = target?.hasPrefix("/") == true
            return try devices.unmap(isDevice ? devices.find(target) : devices.find(nil, try spec), options)
        }
        // Continues after a failure, and throws all failures at the end.
        var failures: [CommandError] = []
        for device in devices.table.devices() {
            do throws(CommandError) { try devices.unmap(device, options) } catch { failures.append(error) }
        }
        try HostDevices.failIfAny(with: failures)
    }

    private func unmap(at client: VhostUserClient) throws(CommandError) {
        try DeviceOptions.require(options, among: ["force"], advice: "give only force")
        let isForced = try DeviceOptions(options).isForced
        if all {
            guard target == nil, location.image == nil, location.pool == nil, location.namespace == nil, snap == nil
            else {
                throw CommandError(errno: EINVAL, "--all unmaps every disk: leave it out, or name no image or pool")
            }
            try client.unmap(try client.send(.list(resolvesNames: false)).map(\.path), isForced: isForced)
        } else if let target, target.hasPrefix("/") {
            try client.unmap([LocalFile.resolvedPath(target) ?? target], isForced: isForced)
        } else {
            try client.unmap([try client.socket(of: try spec)], isForced: isForced)
        }
    }
}

/// Shows all devices with images.
struct DeviceListOptions: ParsableArguments {
    @OptionGroup var scope: DeviceScopeOptions
    @OptionGroup var clientOptions: ClientOptions

    func show() throws(CommandError) {
        if let client = try scope.vhostUserClient(clientOptions.cluster) {
            let rows = try client.send(.list(resolvesNames: true)).map { VhostUserRow($0) }
            return clientOptions.output.show(rows) { VhostUserRow.table($0) }
        }
        clientOptions.output.show(DeviceTable().devices().map { DeviceRow($0) }) { rows in
            TextFormat.table(
                ["id", "pool", "namespace", "image", "snap", "device", "cookie"].map { ($0, .left) },
                rows.map {
                    [String($0.id), $0.pool.text, $0.namespace, $0.image.text, $0.snap.text, $0.device, $0.cookie]
                })
        }
    }
}

struct ShowMappedCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "showmapped", abstract: "Show the images that are block devices of this host.")
    @OptionGroup var options: DeviceListOptions
    func run() async throws { try options.show() }
}

extension DeviceCommand {
    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "Show the images that are block devices of this host.", aliases: ["ls"])
        @OptionGroup var options: DeviceListOptions
        func run() async throws { try options.show() }
    }

    struct Attach: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "attach", abstract: "Reconnect a device to its image.",
            discussion: "`nacre rbd device keep` does this automatically, and `map` starts it.")
        @OptionGroup var target: SnapshotOptionsGroup
        @Option(help: "The device.") var device: String
        @Flag(help: "For scripts written for Ceph: the device never gets another image.") var force = false
        @OptionGroup var mapping: MappingOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            try mapping.type.refuseVhostUser(for: "attach", "let QEMU reconnect")
            let (spec, options) = (try target.imageOrSnapshotSpec, try mapping.parsed())
            let devices = HostDevices()
            let device = try devices.find(device)
            let isSame = device.backend.export == spec.description || devices.devices(called: spec).contains(device)
            guard isSame, options.mapping.cookie ?? device.backend.identity == device.backend.identity else {
                throw CommandError(
                    errno: EINVAL, "\(device.path) is mapped to '\(device.backend.export)', not to '\(spec)'")
            }
            guard !options.mapping.isReadOnly || device.isReadOnly else {
                throw CommandError(
                    errno: EINVAL, "\(device.path) is writable, which cannot be changed: unmap it and map it again")
            }
            let (wanted, claim) = (options.mapping, device.backend.claim)
            guard wanted.attachment ?? claim?.attachment == claim?.attachment,
                !wanted.waitsForSpace || claim?.waitsForSpace == true
            else {
                throw CommandError(
                    errno: EINVAL, "the options of \(device.path) cannot be changed: unmap it and map it again")
            }
            let gateways = try mapping.gateway.map { text throws(CommandError) in try HostDevices.resolveGateways(text)
            }
            do throws(MappingError) {
                _ = try DeviceMapper().attach(device, at: gateways)
                try DeviceSupervision.startIfNeeded()
            } catch {
                throw CommandError(error)
            }
            mapping.show(device, clientOptions.output)
        }
    }

    struct Detach: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "detach", abstract: "Refused: devices have no process of their own that could be replaced.",
            shouldDisplay: false)
        @Argument(parsing: .allUnrecognized) var words: [String] = []
        func run() async throws {
            throw CommandError(
                errno: ENOTSUP,
                "a device has no process here that could be detached: restart the gateway, while I/O waits, or use `unmap`"
            )
        }
    }

    struct Resize: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "resize", abstract: "Grow an image and its device, while it is in use.",
            discussion: """
                Without a size, the device gets the present size of its image at once; otherwise this takes a second. \
                Then grow its file system, for example with resize2fs.
                """)
        @Argument(help: ArgumentHelp("The image, or its device.", valueName: "image-or-device")) var target: String
        @Option(name: .shortAndLong, help: "The new size, with suffix M, G, T, P or E; MiB without one.")
        var size: String?
        @Flag(help: "Allow a smaller size, which cuts off the end of the data.") var allowShrink = false
        @OptionGroup var machine: MachineOptions
        @OptionGroup var type: DeviceTypeOptions
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            try type.refuseVhostUser(for: "this command", "resize the image, and the guest sees the new size")
            let devices = HostDevices()
            guard let size else {
                guard !planOptions.dryRun, planOptions.expectedDigest == nil else {
                    throw CommandError(
                        errno: EINVAL, "without --size, no image changes: leave out --dry-run and --plan")
                }
                return try devices.resize(target, tells: machine.qmp)
            }
            let bytes = try NewImage.size(size)
            let spec = try devices.image(of: target)
            // Resize the device to the current size first, so that a device that cannot be resized fails before the
            // image loses data.
            if !planOptions.dryRun { try devices.resize(target) }
            try await clientOptions.rbd {
                try await $0.resize(
                    spec, to: bytes, allowShrink: allowShrink, in: machine.qmp, .hidden, planOptions,
                    clientOptions.output)
            }
            if !planOptions.dryRun { try devices.resize(target) }
        }
    }

    struct Keep: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "keep", abstract: "Keep all devices of this host connected, and as large as their images.",
            discussion: """
                Reconnects them when their gateway is back. `map` starts this process if it is not running. One is \
                enough for a host.
                """)
        @Flag(help: "If this process is already running, wait until it ends.") var wait = false
        func run() throws {
            if let warning = MemoryProtection.complete() { Terminal.printError("nacre: \(warning)\n") }
            do throws(MappingError) {
                try DeviceSupervision.run(waits: wait) { Terminal.printError("nacre: \($0)\n") }
            } catch {
                throw CommandError(error)
            }
        }
    }
}

/// A line of `rbd device list`, with the names that `rbd` uses for its two kinds of devices.
private struct DeviceRow: Report {
    /// The PID of the process that connected the device. It may have exited since.
    var id: Int
    /// The pool.
    var pool: Name
    /// The namespace; empty for the default one.
    var namespace: String
    /// The image.
    var image: Name
    /// A duplicate of `image`.
    var name: Name
    /// The snapshot, or `-`.
    var snap: Name
    /// The device.
    var device: String
    /// The image's identity, which stays unique even if its name is reused.
    var cookie: String
    /// The number of the attachment through which the device uses the image.
    var attachment: UInt64?

    init(_ device: MappedDevice) {
        let spec = try? ImageSpec(spec: device.backend.export)
        id = device.process
        pool = spec?.pool ?? "?"
        namespace = spec?.place.namespace.text ?? ""
        image = spec?.image ?? Name(device.backend.export)
        name = image
        snap = spec?.snapshot ?? "-"
        self.device = device.path
        cookie = device.backend.identity
        attachment = device.backend.claim?.attachment
    }
}
