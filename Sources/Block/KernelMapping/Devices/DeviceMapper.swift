import Glibc
import Tasks

/// Maps images that a gateway exports to devices of the kernel.
package struct DeviceMapper {
    /// How an image is to be mapped.
    package struct Options: Hashable, Sendable {
        /// The device to use; nil for any that is free.
        package var device: UInt32?
        /// Whether writing is refused, whatever the image allows.
        package var isReadOnly = false
        /// How many seconds requests wait for an absent gateway before they fail.
        package var reattachSeconds = MappingLimits.reattachSeconds
        /// How many seconds a request may take before it is sent again on another connection; nil for no limit.
        package var requestSeconds: UInt64?
        /// The id of the cluster that must have the image; nil for the gateway's cluster, whichever it is.
        package var cluster: String?
        /// The identity that the image must have, whatever its name; nil for any image with the name.
        package var cookie: String?
        /// The number of the attachment under which the device uses the image.
        package var attachment: UInt64?
        /// Whether writes wait for space instead of failing.
        package var waitsForSpace = false
        /// Whether to reuse an existing device of the image instead of mapping another.
        package var reusesExistingDevice = false

        package init() {}
    }

    private let driver: KernelDriver
    private let table = DeviceTable()

    /// Loads the kernel's driver if it is missing. Throws ENODEV when that fails.
    package init() throws(MappingError) {
        let found: KernelDriver
        do throws(MappingError) { found = try KernelDriver() } catch {
            guard error.errno == ENODEV, DeviceSupervision.loadDriver() else { throw error }
            found = try KernelDriver()
        }
        driver = found
    }

    /// Maps an export of a gateway. Returns the device when it can be used.
    package func map(
        _ export: String, at gateways: GatewayList, _ options: Options
    ) throws(MappingError) -> MappedDevice {
        var claim = DeviceClaim(
            device: .random(in: 1...(.max)), attachment: options.attachment, waitsForSpace: options.waitsForSpace)
        claim.isReadOnly = options.isReadOnly && options.attachment != nil
        // The connection must stay open until the kernel has it.
        let (connection, facts) = try gateways.tryInOrder { gateway throws(MappingError) in
            (gateway, try gateway.request(.open, [export + claim.forNewConnection()], or: [export]))
        }
        defer { withExtendedLifetime(connection) {} }
        guard let identity = facts.identity else {
            throw MappingError(EPROTO, "\(gateways) is not a Nacre gateway: name another with --gateway")
        }
        if let cluster = options.cluster, !identity.hasPrefix(cluster + ".") {
            throw MappingError(
                EINVAL, "\(gateways) serves another cluster: name a gateway of your cluster with --gateway")
        }
        if let cookie = options.cookie, cookie != identity {
            throw MappingError(ESTALE, "'\(export)' is not the image \(cookie): it is \(identity)")
        }
        guard facts.takesOptions || claim.attachment == nil && !claim.waitsForSpace else {
            throw MappingError(ENOTSUP, "\(gateways) knows no attachments and does not wait for space: upgrade it")
        }
        if let number = claim.attachment, facts.isDetached {
            throw MappingError(ESTALE, "attachment \(number) of '\(export)' was removed: see `rbd attachment ls`")
        }
        claim.imageID = facts.imageID
        let known = table.devices().first {
            $0.backend.identity == identity && $0.backend.claim?.imageID ?? facts.imageID == facts.imageID
        }
        if options.reusesExistingDevice, let known { return known }
        try Self.refuseExistingName(export, identity, by: table.devices())
        let backend = BackendIdentifier(identity: identity, gateways: gateways, export: export, claim: claim)
        guard backend.fits else {
            throw MappingError(
                ENAMETOOLONG, "'\(export)' is too long a name for a device: give the image a shorter one")
        }
        guard facts.size > 0 else { throw MappingError(EINVAL, "'\(export)' has no size: a device needs one") }
        let request = DeviceRequest.Connection(
            socket: connection.socket, size: facts.size,
            flags: options.isReadOnly ? facts.flags | ExportProperties.readOnly : facts.flags, identifier: backend.text,
            reattachSeconds: options.reattachSeconds, requestSeconds: options.requestSeconds)
        let number: UInt32
        do throws(MappingError) {
            guard let given = try driver.send(.connect(device: options.device, request)) ?? options.device else {
                throw MappingError(EPROTO, "the kernel did not report which device it chose")
            }
            number = given
        } catch {
            throw Self.withAdvice(error, options.device)
        }
        if options.requestSeconds == nil { table.shortenResendInterval(number) }
        table.announce(number)
        guard let device = table.device(number) else {
            throw MappingError(ENOTSUP, "/dev/nbd\(number) does not report its image: this needs Linux 5.14 or later")
        }
        return device
    }

    /// Throws EEXIST when a device has this name but another image. A device keeps its name when its image is renamed,
    /// and other clusters may have images of the same name. A user who formats or mounts by name must not get the wrong
    /// image.
    package static func refuseExistingName(
        _ export: String, _ identity: String, by devices: [MappedDevice]
    ) throws(MappingError) {
        guard let other = devices.first(where: { $0.backend.export == export && $0.backend.identity != identity })
        else {
            return
        }
        throw MappingError(
            EEXIST,
            "/dev/nacre/\(export) is \(other.path), another image that had this name when it was mapped: unmap that first, or have a "
                + "gateway export this one by another name, with --export NAME=IMAGE")
    }

    /// The identity of the image with this name at some gateways; nil when it cannot be determined.
    package static func identity(of export: String, at gateways: GatewayList) -> String? {
        try? gateways.tryInOrder(milliseconds: MappingLimits.nameLookupMilliseconds) { gateway throws(MappingError) in
            try gateway.request(.describe, export).identity
        }
    }

    /// What the first gateway that answers says about a device's image. The timeout applies to each reply.
    package static func describe(_ device: MappedDevice, milliseconds: Int? = nil) throws(MappingError)
        -> ExportProperties
    {
        try device.backend.gateways.tryInOrder(milliseconds: milliseconds) { gateway throws(MappingError) in
            try gateway.request(.describe, for: device)
        }
    }

    /// Lets a displaced device write again, if all its users have closed it. Any of its gateways may have its connection.
    static func renewIfClosed(_ device: MappedDevice) -> Bool {
        guard DeviceUsers.isClosed(device) else { return false }
        var closed = device
        closed.backend.claim?.isClosed = true
        let answers = device.backend.gateways.addresses.map { address in
            try? GatewayConnection(address, milliseconds: MappingLimits.failoverMilliseconds).request(
                .describe, for: closed)
        }
        return answers.contains { $0 != nil }
    }

    /// Gives a device a new connection to its image, in case it has lost its connection.
    package func attach(_ device: MappedDevice, at gateways: GatewayList? = nil) throws(MappingError) -> UInt64 {
        // The name may now belong to another image. If the device connected to that image, its writes would be lost and
        // would corrupt that image.
        let (connection, facts) = try (gateways ?? device.backend.gateways).tryInOrder { gateway throws(MappingError) in
            (gateway, try gateway.request(.open, for: device))
        }
        defer { withExtendedLifetime(connection) {} }
        do throws(MappingError) {
            _ = try driver.send(
                .replaceConnection(
                    device: device.number, identifier: device.backend.text, socket: connection.socket))
        } catch {
            throw Self.withAdvice(error, device.number)
        }
        return facts.size
    }

    /// Resizes a device to its image's size, and returns that size.
    ///
    /// From Linux 6.9 on, a resize blocks the device until all requests in flight have completed, and the kernel
    /// accepts no new connection meanwhile. If the gateway exited then, the device would hang until a reboot. So this
    /// first drains the requests by writing a queue limit, which still allows connections to be replaced. The new size
    /// is set immediately after the last reply.
    package static func resizeToImage(_ device: MappedDevice) throws(MappingError) -> UInt64 {
        let size = try DeviceMapper().attach(device)
        let request = DeviceRequest.resize(device: device.number, identifier: device.backend.text, size: size)
        do throws(MappingError) {
            try KernelDriver.sendFromChildProcess(request, draining: DeviceTable().queueLimitPath(device.number))
        } catch {
            throw error.errno == ETIMEDOUT
                ? MappingError(
                    ETIMEDOUT, "\(device.path) gets its new size when its gateway has completed the requests in flight")
                : withAdvice(error, device.number)
        }
        return size
    }

    /// Unmaps an image from its device. Throws EBUSY while the device is in use, unless `isForced`: then unwritten data
    /// is lost. Returns within 10 s, even if something hangs.
    package static func unmap(_ device: MappedDevice, isForced: Bool = false) throws(MappingError) {
        if !isForced, let user = DeviceUsers.user(of: device.number) {
            throw MappingError(EBUSY, "\(device.path) is in use: it is \(user). End that first, or add -o force")
        }
        // The request names only the number, which another image may have got meanwhile.
        let table = DeviceTable()
        guard table.current(device) != nil else { return }
        do throws(MappingError) { try KernelDriver.sendFromChildProcess(.disconnect(device: device.number)) } catch {
            throw withAdvice(error, device.number)
        }
        // If a process is probing the device, the device and its names remain for a moment longer.
        let poller = Poller(every: .milliseconds(20), timeout: .seconds(1))
        while table.isInUse(device.number), poller.blockUntilNextAttempt() {}
        table.announce(device.number)
    }

    private static func withAdvice(_ error: MappingError, _ device: UInt32?) -> MappingError {
        let name = device.map { "/dev/nbd\($0)" } ?? "a device"
        return switch error.errno {
        case EPERM, EACCES: MappingError(EPERM, "\(name) needs root: use sudo")
        case EBUSY: MappingError(EBUSY, "\(name) is in use: choose another, or let the kernel choose")
        case ETIMEDOUT:
            MappingError(
                ETIMEDOUT,
                """
                the kernel still waits for the gateway of \(name) or of another device, and continues when the gateway \
                answers or exits
                """
            )
        default: MappingError(error.errno, "\(name): \(error)")
        }
    }
}
