import Authentication
import CSupport
import ClusterMap
import Glibc
import Logging
import Messenger
import MonitorClient
import NIOCore
import NIOPosix
import ObjectClass
import ObjectStore
import Protocol
import SecureTransport
import Sockets
import Synchronization
import Tasks
import Wire

/// The configuration with which an OSD starts.
public struct OSDConfiguration: Sendable {
    /// The directory of its store. If it is empty or does not exist, it is created and registered as a new OSD.
    public var directory: String
    public var monitors: [Endpoint]
    /// The address where it listens; port 0 stands for any free one of `defaultPorts`.
    public var listen: Endpoint
    /// The end of the port range to try if the first port is in use; nil to try no other port.
    public var lastPort: UInt16?
    /// The port range that Ceph's OSDs use. On the loopback interface, the system chooses the port instead.
    static let defaultPorts: ClosedRange<UInt16> = 6800...7568
    /// The address that is announced to clients instead of the listening address.
    public var announced: Endpoint?
    /// The address where it listens for its peers, if it is a different one.
    public var clusterListen: Endpoint?
    /// Which connections it encrypts, if the other end agrees.
    public var encryption = Encryption.betweenHosts
    /// Bytes that the store may hold; nil for the space in the file system. Only for a new store.
    public var capacity: ByteCount?
    /// Bytes of the journal's ring at most, one of `StoreLimits.ringSizes`; nil for the default. Only for a new store.
    public var journalSize: ByteCount?
    /// A directory on a faster device, for the journal and the metadata. Only for a new store.
    public var fastDirectory: String?
    /// The number of OSDs on the store's file system, including this one. They split its CRUSH weight. Only for a new
    /// store.
    public var neighbours = 1
    /// The full name of its machine.
    public var machine: String
    /// The name of its host in the CRUSH map; nil for the name that the monitor has for the machine. Only for a new
    /// OSD.
    public var host: String?
    /// The name of the OSD's disk on this host, if other OSDs share the disk. The journal is then sized for this OSD's
    /// share of the space; see `neighbours`. Only for a new OSD.
    public var disk: String?
    /// The key that registers a new OSD, if keys are needed: that of client.bootstrap-osd or of an administrator.
    public var key: Keyring.Entry?
    /// Accepts a disk without encryption, although the cluster's setting asks for it. Only for a new OSD.
    public var waivesEncryption = false
    /// Skips every flush, for the test that must lose data.
    public var unsafeNoFlush = false
    /// Does not use io_uring, as if the system did not allow it.
    public var withoutRing = false
    /// The object classes that requests can call.
    public var classes = ObjectClasses.standard
    /// Makes the client through which the OSD with this number reads other objects. The function reads the OSD's key.
    package var makeLookups: (@Sendable (OSDID, @escaping @Sendable () -> Keyring.Entry?) -> any CephLookups)?

    /// The program and the first arguments of an `ExitWitness`; nil for none.
    package var witnessCommand: [String]?

    public init(directory: String, monitors: [Endpoint], listen: Endpoint, machine: String) {
        self.directory = directory
        self.monitors = monitors
        self.listen = listen
        self.machine = machine
    }
}

/// Why an OSD could not be started, or had to stop: one line, with the exit status that goes with it.
public struct OSDError: Error, CustomStringConvertible {
    public let description: String
    /// An errno.
    public let status: Int32

    public init(_ description: String, status: Int32 = EIO) {
        self.description = description
        self.status = status
    }
}

/// A running OSD, with one store and one event loop.
public final class OSDDaemon: Sendable {
    /// The OSD's number.
    public let id: OSDID
    /// The id of its store.
    public let store: UniqueID
    /// The address where it serves.
    public let endpoint: Endpoint
    private let shell: NIOLoopBound<OSDShell>
    private let loop: any EventLoop
    private let events: any Channel
    private let failure: EventLoopFuture<String>

    /// Starts an OSD on `loop`, which is then used for nothing else: opens its store, or registers and creates it, and
    /// joins the cluster. Returns when the cluster's map shows the OSD up.
    public static func start(
        _ configuration: OSDConfiguration, on loop: any EventLoop, logger: Logger
    ) async throws -> OSDDaemon {
        do {
            return try await openStoreAndJoin(configuration, on: loop, logger: logger)
        } catch let error as StoreError {
            throw OSDError(error.description, status: error.status)
        }
    }

    /// Registers and creates the store of a new OSD, without starting it. An existing store is not changed.
    package static func create(_ configuration: OSDConfiguration, on loop: any EventLoop, logger: Logger) async throws {
        do { _ = try await prepareDirectory(configuration, on: loop, logger: logger) } catch let error as StoreError {
            throw OSDError(error.description, status: error.status)
        }
    }

    /// Locks the directory, and creates a store if it has none.
    private static func prepareDirectory(
        _ configuration: OSDConfiguration, on loop: any EventLoop, logger: Logger
    ) async throws -> (StoreDirectory, StoreOptions) {
        // Everything that uses the disk runs on the OSD's own event loop. If it hangs, it must not block one of the few
        // threads that all tasks of the process share.
        var options = StoreOptions()
        options.capacity = configuration.capacity
        if let size = configuration.journalSize { options.setRingSize(size) }
        options.fastDirectory = configuration.fastDirectory
        options.unsafeNoFlush = configuration.unsafeNoFlush
        options.withoutRing = configuration.withoutRing
        let (directory, reserved) = try await loop.submit { [options] () throws -> (StoreDirectory, UniqueID?) in
            if nacre_make_directory(configuration.directory) != 0, errno != EEXIST {
                throw OSDError(
                    "cannot make the directory \(configuration.directory): \(String(cString: strerror(errno)))",
                    status: errno)
            }
            let directory = try StoreDirectory(configuration.directory)
            guard try !directory.isFormatted() else { return (directory, nil) }
            // Check before the OSD is registered.
            try directory.checkFileSystems(options: options)
            return (directory, try directory.reserveStoreID())
        }.get()
        if let reserved {
            if configuration.disk != nil { options.neighbours = UInt64(max(1, configuration.neighbours)) }
            let (identity, level) = try await register(reserved, configuration, on: loop, logger: logger)
            options.hasNewestFormat = level.supports(.storeFormat6)
            try await loop.submit { [options] in try directory.format(identity, options: options) }.get()
        }
        return (directory, options)
    }

    private static func openStoreAndJoin(
        _ configuration: OSDConfiguration, on loop: any EventLoop, logger: Logger
    ) async throws -> OSDDaemon {
        let (directory, options) = try await prepareDirectory(configuration, on: loop, logger: logger)
        let bound = try await loop.submit {
            // The ring belongs to the thread that first submits to it, so the store is opened on its event loop.
            let store = try directory.openStore(options: options) {
                logger.notice("the disk still has writes of an earlier process, which this start waits for")
            }
            for remark in store.deviceWarnings { logger.warning("\(remark)") }
            if options.fastDirectory != nil, directory.fastDirectory == nil {
                logger.warning("the journal stays in \(directory.path): --fast-dir applies only to a new OSD")
            }
            return NIOLoopBound(
                try OSDShell(loop: loop, store: store, directory: directory, logger: logger), eventLoop: loop)
        }.get()
        return try await joinCluster(bound, configuration, loop, logger)
    }

    /// Call this while the directory is locked.
    private static func makeIncarnation(in directory: String) -> UInt64 {
        var lock = stat()
        guard let bootID = BootID.current, stat(directory + "/lock", &lock) == 0 else { return .random(in: 1 ... .max) }
        return OSDIncarnationNumber.make(
            bootID: bootID, lock: (UInt64(lock.st_dev), UInt64(lock.st_ino)), random: .random(in: 1 ... .max))
    }

    private static func joinCluster(
        _ shell: NIOLoopBound<OSDShell>, _ configuration: OSDConfiguration, _ loop: any EventLoop, _ logger: Logger
    ) async throws -> OSDDaemon {
        let incarnation = try await loop.submit { makeIncarnation(in: configuration.directory) }.get()
        let serving = loop.makePromise(of: Void.self)
        let failure = loop.makePromise(of: String.self)
        let endpoint = try await loop.flatSubmit {
            shell.value.whenServing = { serving.succeed() }
            shell.value.whenStopped = { reason in
                serving.fail(OSDError(reason))
                failure.succeed(reason)
            }
            return shell.value.start(incarnation: incarnation, configuration)
        }.get()
        let events = try await watchDeviceCompletions(shell, on: loop)
        let identity = try await loop.submit { shell.value.store.identity }.get()
        try await serving.futureResult.get()
        return OSDDaemon(
            identity, endpoint: endpoint, shell: shell, loop: loop, events: events, failure: failure.futureResult)
    }

    private init(
        _ identity: StoreIdentity, endpoint: Endpoint, shell: NIOLoopBound<OSDShell>, loop: any EventLoop,
        events: any Channel,
        failure: EventLoopFuture<String>
    ) {
        (id, store) = (identity.osd, identity.store)
        self.endpoint = endpoint
        self.shell = shell
        self.loop = loop
        self.events = events
        self.failure = failure
    }

    /// The completions of the device arrive on the same loop as the network.
    private static func watchDeviceCompletions(_ shell: NIOLoopBound<OSDShell>, on loop: any EventLoop) async throws
        -> any Channel
    {
        let descriptor = try await loop.submit { dup(shell.value.store.eventDescriptor) }.get()
        return try await NIOPipeBootstrap(group: loop)
            .channelOption(.maxMessagesPerRead, value: 1)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(DeviceEvents(shell: shell.value, descriptor))
                }
            }
            .takingOwnershipOfDescriptor(input: descriptor).get()
    }

    /// Registers a new OSD: the monitor gives it a number, always the same for the same uuid. Its weight is its
    /// capacity. Also returns the cluster's level.
    private static func register(
        _ uuid: UniqueID, _ configuration: OSDConfiguration, on loop: any EventLoop, logger: Logger
    ) async throws -> (StoreIdentity, FormatLevel) {
        var random = SystemRandomNumberGenerator()
        let identity = Identity(
            cluster: nil, entity: .client("osd-registration@\(configuration.machine)"), incarnation: random.next())
        let connection = try await MonitorConnection(
            monitors: configuration.monitors, identity: identity, key: configuration.key, on: loop, logger: logger)
        do {
            let map = try await connection.map(timeout: .seconds(OSDLimits.registrationTimeoutSeconds))
            if configuration.fastDirectory != nil,
                let refusal = map.level.refusal(of: .separateJournals, subject: "--fast-dir")
            {
                throw OSDError(refusal, status: EOPNOTSUPP)
            }
            var arguments = [
                "uuid": "\(uuid)", "machine": configuration.machine,
                "weight": crushWeight(configuration.capacity ?? capacityShare(configuration)),
            ]
            arguments["host"] = configuration.host
            arguments["disk"] = configuration.disk
            let devices = [configuration.directory, configuration.fastDirectory].compactMap(\.self)
                .map(SysfsDevice.init(holding:))
            arguments["class"] = devices[0]?.deviceClass
            if configuration.waivesEncryption || devices.allSatisfy({ $0?.isEncrypted == true }) {
                arguments["encryption"] = configuration.waivesEncryption ? "waived" : "on"
            }
            if configuration.key != nil {
                arguments["key"] = try await loop.submit { try Self.loadOrCreateKey(in: configuration.directory) }.get()
            }
            let reply = try await register(arguments, through: connection)
            try await connection.shutdown()
            guard reply.errno == 0, let id = Int32(String(reply.output).filter(\.isNumber)) else {
                throw OSDError("the monitor refused a new OSD: \(reply.message)", status: reply.errno)
            }
            return (StoreIdentity(cluster: map.cluster, osd: OSDID(id), store: uuid), map.level)
        } catch {
            try? await connection.shutdown()
            throw error
        }
    }

    /// Asks for the OSD's id. The monitors may be electing a leader just now, because this host's monitor has joined
    /// them. A repeated request gets the same id.
    private static func register(_ arguments: [String: String], through connection: MonitorConnection) async throws
        -> CommandReply
    {
        let poller = Poller(every: .seconds(1), timeout: .seconds(60))
        while true {
            do {
                return try await connection.command(words: ["osd", "new"], arguments: arguments)
            } catch is MonitorClientError
                where !poller.isExpired
            {
                guard await poller.next() || !Task.isCancelled else { throw CancellationError() }
            }
        }
    }

    /// The key that a new OSD creates for itself. It is stored before the monitor learns of it, so that an OSD whose
    /// start is interrupted registers again with the same key.
    private static func loadOrCreateKey(in directory: String) throws(OSDError) -> String {
        let keyring = OSDKeyring(directory: directory)
        guard let name = EntityName("osd.new"), let drawn = Secret(.unguessable(Secret.standardSize)) else {
            preconditionFailure("a name and a key that are always good")
        }
        if let there = try keyring.readEntry(of: name)?.secret { return there.text }
        try keyring.write(Keyring([Keyring.Entry(name: name, secret: drawn)]).text)
        return drawn.text
    }

    /// This OSD's share of the space in the file system. If each OSD counted all of it, the host would get several
    /// times its share of the data.
    private static func capacityShare(_ configuration: OSDConfiguration) -> ByteCount {
        var info = statvfs()
        guard statvfs(configuration.directory, &info) == 0 else { return .zero }
        return ByteCount(UInt64(info.f_bavail) * UInt64(info.f_frsize) / UInt64(max(1, configuration.neighbours)))
    }

    /// The weight in the CRUSH map: TiB, with enough digits for small disks.
    private static func crushWeight(_ capacity: ByteCount) -> String {
        let millionths = max(1, capacity.rawValue / ((1 << 40) / 1_000_000))
        let fraction = String(millionths % 1_000_000)
        return "\(millionths / 1_000_000)." + String(repeating: "0", count: 6 - fraction.count) + fraction
    }

    /// Returns the reason when the OSD cannot continue.
    public func waitForFailure() async throws -> String { try await failure.get() }

    package func work() async throws -> WorkReport {
        let shell = shell
        return try await loop.submit { WorkReport(of: shell.value.core) }.get()
    }

    /// Notifies the cluster and closes every session. The store needs no clean shutdown: everything acknowledged is in
    /// its journal.
    public func stop() async throws {
        let shell = shell
        try await loop.flatSubmit { shell.value.stop() }.get()
        try await loop.submit { shell.value.lookups }.get()?.shutdown()
        try? await events.close()
    }
}

/// Empties the device's event descriptor, and has the store handle its completions.
private final class DeviceEvents: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    private let shell: OSDShell
    private let descriptor: CInt
    private var reader: DirectReader?

    init(shell: OSDShell, _ descriptor: CInt) { (self.shell, self.descriptor) = (shell, descriptor) }

    func channelActive(context: ChannelHandlerContext) {
        reader = DirectReader(descriptor) { [shell, descriptor] in
            var count: UInt64 = 0
            guard read(descriptor, &count, 8) == 8 else { return false }
            shell.handleDeviceCompletions()
            return true
        }
    }

    func channelInactive(context: ChannelHandlerContext) {
        reader?.end()
        reader = nil
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { shell.handleDeviceCompletions() }
}
