import CSharedMemory
import Glibc
import NBD
import NIOCore
import NIOPosix

/// A disk in the form that the queues use, compiled for its type: see `DataPath` of the NBD server.
struct DiskAccess {
    let turn: (BlockQueue) -> Void
    let size: () -> UInt64
    let lost: (ConnectionID) -> Void
    let properties: DiskProperties

    @inline(__always)
    init(_ disk: some Export, serial: String?) {
        turn = { queue in queue.turn(for: disk) }
        size = { disk.size }
        lost = { connection in disk.connectionLost(connection, hasAsked: true) }
        properties = DiskProperties(disk.description, serial: serial)
    }
}

/// Handles the messages of one front end, such as QEMU, about its queues. Confined to the event loop of the disk.
final class FrontEnd {
    /// The protocol features: multiple queues, replies to all requests, a separate channel for the back end's messages,
    /// the configuration, and the inflight record.
    private static let protocolFeatures: UInt64 = 1 << 0 | 1 << 3 | 1 << 5 | 1 << 9 | 1 << 12

    private struct QueueState {
        let queue: BlockQueue
        let notifier: EventFile
        var addresses = RingAddresses(descriptors: 0, used: 0, available: 0, count: 0)
        var kick: (any Channel)?
        var isEnabled = false
    }

    /// An eventfd of the front end, which is closed when this object is released.
    private final class EventFile {
        var file: CInt = -1 { didSet { if oldValue >= 0 { close(oldValue) } } }
        deinit { if file >= 0 { close(file) } }

        /// Stores the descriptor if writes to it never block, as with QEMU's descriptors. Otherwise, closes it.
        func replace(_ file: CInt?) {
            guard let file, FrontEnd.prepareEventFile(file) else {
                if let file { close(file) }
                self.file = -1
                return
            }
            self.file = file
        }

        /// Notifies the driver of completions.
        func notifyDriver() {
            var one: UInt64 = 1
            if file >= 0 { _ = write(file, &one, 8) }
        }
    }

    private let connection: ConnectionID
    private let disk: DiskAccess
    private let loop: any EventLoop
    private let report: (String) -> Void
    private var queueStates: [QueueState] = []
    private var memory: GuestMemory?
    private var inflight: InflightMemory?
    private var features: UInt64 = 0
    /// The channel for messages that this back end sends on its own.
    private let channel = EventFile()
    /// The initial value forces a size report, because the machine may know an older, smaller size from another
    /// gateway.
    private var reportedSize = UInt64.max
    private var timer: Scheduled<Void>?
    private var hasEnded = false

    init(
        _ connection: ConnectionID, _ disk: DiskAccess, _ budget: ByteBudget, on loop: any EventLoop,
        report: @escaping (String) -> Void
    ) {
        (self.connection, self.disk, self.loop, self.report) = (connection, disk, loop, report)
        queueStates = (0..<Limits.maxQueues).map { _ in
            let notifier = EventFile()
            let queue = BlockQueue(
                connection: connection, properties: disk.properties, budget: budget,
                requestTurn: { queue in loop.assumeIsolated().execute { disk.turn(queue) } },
                requestLater: { queue in
                    loop.assumeIsolated().scheduleTask(in: .microseconds(Limits.pauseMicroseconds)) { disk.turn(queue) }
                }, call: { notifier.notifyDriver() })
            return QueueState(queue: queue, notifier: notifier)
        }
        pollDiskSize()
    }

    // MARK: Messages

    /// Executes a message, and passes on its reply, if any, immediately or later. The message's files are closed or
    /// kept; the caller must close the reply's files.
    func receive(_ message: FrontEndMessage, response: @escaping (FrontEndMessage?) -> Void) {
        var files = message.files
        defer { for file in files { close(file) } }
        func reply(_ payload: [UInt8]) { response(FrontEndMessage(to: message, payload)) }
        let index = Int(message.u32(0) & 0xff)
        var isDone = true
        switch FrontEndMessage.Request(rawValue: message.request) {
        case .getFeatures: return reply(FrontEndMessage.bytes([disk.properties.features]))
        case .getProtocolFeatures: return reply(FrontEndMessage.bytes([Self.protocolFeatures]))
        case .getQueueCount: return reply(FrontEndMessage.bytes([UInt64(Limits.maxQueues)]))
        case .getConfiguration: return reply(readConfigurationSpace(message))
        case .getInflight: return response(allocateInflightMemory(message))
        case .setInflight:
            let (queues, entries) = Self.inflightSize(message)
            inflight = files.first.flatMap { InflightMemory($0, queues: queues, entries: entries) }
            isDone = inflight != nil
        case .setFeatures: features = message.word()
        case .setMemory: isDone = mapGuestMemory(message)
        case .setBackEndChannel: channel.file = files.popLast() ?? -1
        case .setRingSize where index < queueStates.count:
            queueStates[index].addresses.count = UInt16(truncatingIfNeeded: message.u32(4))
        case .setRingBase where index < queueStates.count:
            queueStates[index].addresses.taken = UInt16(truncatingIfNeeded: message.u32(4))
        case .setRingAddresses where index < queueStates.count:
            queueStates[index].addresses.descriptors = message.word(8)
            queueStates[index].addresses.used = message.word(16)
            queueStates[index].addresses.available = message.word(24)
        case .setCall where index < queueStates.count:
            queueStates[index].notifier.replace(files.popLast())
            // The notifications of earlier completions may have been lost.
            queueStates[index].notifier.notifyDriver()
        case .setKick where index < queueStates.count:
            if let file = files.last, Self.prepareEventFile(file) { attachKickHandler(to: files.removeLast(), index) }
            // A front end that does not negotiate the enabling of queues expects them to be enabled.
            if features & 1 << 30 == 0 { queueStates[index].isEnabled = true }
            startQueue(index)
        case .enableRing where index < queueStates.count:
            queueStates[index].isEnabled = message.u32(4) != 0
            startQueue(index)
        case .getRingBase where index < queueStates.count:
            queueStates[index].kick?.close(promise: nil)
            queueStates[index].kick = nil
            let isRunning = queueStates[index].queue.isRunning
            return queueStates[index].queue.stop { [self] taken in
                // A queue that is not running is still at its old position.
                if isRunning { queueStates[index].addresses.taken = taken }
                reply(FrontEndMessage.bytes([UInt64(index) | UInt64(queueStates[index].addresses.taken) << 32]))
            }
        default: break
        }
        guard message.flags & FrontEndMessage.needsReply != 0 else { return response(nil) }
        reply(FrontEndMessage.bytes([isDone ? 0 : 1]))
    }

    private func readConfigurationSpace(_ message: FrontEndMessage) -> [UInt8] {
        let bytes = disk.properties.configuration(size: disk.size())
        let (offset, count) = (Int(message.u32(0)), Int(message.u32(4)))
        guard offset + count <= bytes.count else { return [] }
        return Array(message.payload.prefix(12)) + Array(bytes[offset..<offset + count])
    }

    private func mapGuestMemory(_ message: FrontEndMessage) -> Bool {
        let count = min(Int(message.u32(0)), message.files.count)
        let regions = (0..<count).map { number in
            let start = 8 + 32 * number
            return (
                GuestMemory.Region(
                    guestAddress: message.word(start), count: message.word(start + 8),
                    userAddress: message.word(start + 16), fileOffset: message.word(start + 24)),
                file: message.files[number]
            )
        }
        memory = GuestMemory(regions)
        guard let memory else {
            report("its memory cannot be used: the machine needs memory-backend-memfd with share=on")
            return false
        }
        for line in queueStates where line.queue.isRunning { line.queue.remap(line.addresses, to: memory) }
        return true
    }

    private static func inflightSize(_ message: FrontEndMessage) -> (queues: Int, entries: UInt16) {
        let sizes = message.u32(16)
        return (min(Int(sizes & 0xffff), Limits.maxQueues), UInt16(min(sizes >> 16, UInt32(Limits.maxQueueSize))))
    }

    /// New memory for the inflight record. The front end keeps it, and gives it to the next back end of the disk.
    private func allocateInflightMemory(_ message: FrontEndMessage) -> FrontEndMessage {
        let (queues, entries) = Self.inflightSize(message)
        let count = InflightMemory.bytes(queues: queues, entries: entries)
        let file = count > 0 ? nacre_sealed_memory(Int(count)) : -1
        let rest = Array(message.payload.dropFirst(16))
        return FrontEndMessage(
            to: message, FrontEndMessage.bytes([file < 0 ? 0 : count, 0]) + rest, files: file < 0 ? [] : [file])
    }

    /// Returns true if the descriptor is an eventfd, and makes it non-blocking. The event loop would crash on a file
    /// that it cannot watch.
    private static func prepareEventFile(_ file: CInt) -> Bool {
        var name = [CChar](repeating: 0, count: 64)
        let count = readlink("/proc/self/fd/\(file)", &name, name.count)
        let text = String(decoding: name.prefix(max(0, count)).map { UInt8(bitPattern: $0) }, as: UTF8.self)
        guard text == "anon_inode:[eventfd]" else { return false }
        return fcntl(file, F_SETFL, fcntl(file, F_GETFL) | O_NONBLOCK) == 0
    }

    // MARK: Queues

    private func startQueue(_ index: Int) {
        let line = queueStates[index]
        guard line.isEnabled, !line.queue.isRunning, line.kick != nil, let memory else { return }
        let record = inflight?.record(of: index, count: line.addresses.count)
        guard line.queue.start(line.addresses, in: memory, record: record) else {
            return report("queue \(index) is outside the shared memory")
        }
        processQueue(line.queue)
    }

    private func processQueue(_ queue: BlockQueue) {
        let wasBroken = queue.isBroken
        disk.turn(queue)
        if queue.isBroken, !wasBroken {
            report("its driver violates the virtio protocol: the disk is stopped until the driver resets it")
        }
    }

    private func attachKickHandler(to file: CInt, _ index: Int) {
        let queue = queueStates[index].queue
        queueStates[index].kick?.close(promise: nil)
        queueStates[index].kick = nil
        let handler = NIOLoopBound(KickHandler { [self] in processQueue(queue) }, eventLoop: loop)
        let opened = NIOPipeBootstrap(group: loop)
            .channelOption(.maxMessagesPerRead, value: 1)
            .channelOption(.recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: 16))
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try channel.pipeline.syncOperations.addHandler(handler.value) }
            }
            .takingOwnershipOfDescriptor(input: file)
        opened.assumeIsolated().whenComplete { [self] result in
            guard case .success(let channel) = result else {
                close(file)
                return
            }
            guard !hasEnded else { return channel.close(promise: nil) }
            queueStates[index].kick = channel
            startQueue(index)
        }
    }

    /// Polls the disk's size, and notifies the front end of a change. The front end then requests the configuration,
    /// and tells the guest.
    private func pollDiskSize() {
        timer = loop.assumeIsolated().scheduleTask(in: .seconds(Limits.sizePollSeconds)) { [self] in
            let size = disk.size()
            if size != reportedSize, channel.file >= 0, queueStates.contains(where: { $0.queue.isRunning }) {
                let bytes = FrontEndMessage.configurationChanged.header
                if send(channel.file, bytes, bytes.count, Int32(MSG_DONTWAIT | MSG_NOSIGNAL)) == bytes.count {
                    reportedSize = size
                }
            }
            pollDiskSize()
        }
    }

    // MARK: The end

    /// Takes no more requests; `stopped` is called when all that were taken have completed.
    func stopQueues(_ stopped: @escaping () -> Void) {
        var left = queueStates.count
        for line in queueStates {
            line.queue.stop { _ in
                left -= 1
                if left == 0 { stopped() }
            }
        }
    }

    /// The front end has gone; `ended` is called when the disk is not used any more.
    func handleDisconnect(_ ended: @escaping () -> Void) {
        hasEnded = true
        timer?.cancel()
        // A front end that disconnects cleanly has stopped its queues.
        if queueStates.contains(where: { $0.queue.isRunning }) { disk.lost(connection) }
        var left = queueStates.count
        for line in queueStates {
            line.kick?.close(promise: nil)
            line.queue.abandon {
                left -= 1
                if left == 0 { ended() }
            }
        }
    }
}

/// Called when a driver has made requests available.
private final class KickHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    private let turn: () -> Void

    init(_ turn: @escaping () -> Void) { self.turn = turn }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { turn() }
}
