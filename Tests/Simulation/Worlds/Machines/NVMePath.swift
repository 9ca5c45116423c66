import ClusterMap
import SimulatedLinux
import Simulation

/// One controller of Linux, with the options of `nacre nvme setup`. After any timeout or broken connection, it closes both
/// of its queues, and connects again every two seconds.
final class NVMePath {
    private static let queueEntries = 127
    private static let (keepAliveTimeout, ioTimeout, adminTimeout): (UInt64, UInt64, UInt64) = (
        5_000_000, 30_000_000, 60_000_000
    )
    private static let reconnectDelay: UInt64 = 2_000_000

    private let host: LinuxNVMe
    private let gateway: Endpoint
    private var admin: NVMeQueue?
    private var io: NVMeQueue?
    /// Counts the attempts to connect.
    private var generation = 0
    private var requests: [Request] = []
    private(set) var isLive = false
    private(set) var isRemoved = false
    /// The state of asymmetric namespace access; nil while it must be read again.
    private(set) var accessState: UInt8?

    init(to gateway: Endpoint, of host: LinuxNVMe) {
        (self.gateway, self.host) = (gateway, host)
        connect()
    }

    var hasSpace: Bool { requests.count < Self.queueEntries }

    var flows: [UInt16] { [io, admin].compactMap { $0?.flow } }

    private func after(_ microseconds: UInt64, _ body: @escaping () -> Void) {
        host.events.after(microseconds) { [self, attempt = generation] in if attempt == generation { body() } }
    }

    private func execute(
        _ command: NVMeQueue.Command, on queue: NVMeQueue?, timeout: UInt64,
        then done: @escaping (NVMeQueue.Completion) -> Void
    ) {
        var isDone = false
        after(timeout) { [self] in if !isDone { reset() } }
        queue?.execute(command) {
            isDone = true
            done($0)
        }
    }

    /// Resets the controller if the command fails.
    private func administer(_ command: NVMeQueue.Command, then done: @escaping (NVMeQueue.Completion) -> Void) {
        execute(command, on: admin, timeout: Self.adminTimeout) { [self] in $0.status == 0 ? done($0) : reset() }
    }

    // MARK: Connecting

    private func connect() {
        admin = openQueue(0, controller: 0xffff) { [self] controller in
            // Enables the controller, asks for one queue, and enables the events.
            administer(.init(0x7f, namespace: 0, [0, 0x14, 0x46_0001])) { [self] _ in
                administer(.init(0x09, [0x07, 0])) { [self] _ in
                    administer(.init(0x09, [0x0b, 0x900])) { [self] _ in
                        io = openQueue(1, controller: controller) { [self] _ in scan() }
                    }
                }
            }
        }
        after(Self.adminTimeout) { [self] in if !isLive { reset() } }
    }

    private func openQueue(_ number: Int, controller: Int, then done: @escaping (_ controller: Int) -> Void)
        -> NVMeQueue
    {
        var names = [UInt8](zeros: 1024)
        names.set(16, little: controller, 2)
        for (offset, word) in [(0, host.id.high), (8, host.id.low)] {
            withUnsafeBytes(of: word.bigEndian) { names.set(offset, $0) }
        }
        for (offset, text) in [(256, host.subsystem), (512, host.nqn)] {
            Array(text.utf8).withUnsafeBytes { names.set(offset, $0) }
        }
        let keepAlive = number == 0 ? Int(Self.keepAliveTimeout / 1000) : 0
        let command = NVMeQueue.Command(0x7f, namespace: 1, [number << 16, Self.queueEntries, keepAlive], data: names)
        return NVMeQueue(to: gateway, from: host.stack) { [self] in
            execute(command, on: number == 0 ? admin : io, timeout: Self.adminTimeout) { [self] completion in
                guard completion.status != 0 else { return done(completion.result & 0xffff) }
                completion.status & 0x4000 == 0 ? reset() : remove()
            }
        } onEnd: { [self] in
            reset()
        }
    }

    private func scan() {
        administer(.init(0x06, namespace: 1, [0], reads: 4096)) { [self] page in
            page.data.withUnsafeBytes {
                host.found(bytes: $0.little(0, 8) << Int($0[130]), shift: Int($0[130]), isReadOnly: $0[99] & 1 != 0)
            }
            isLive = true
            readAccessState()
            awaitEvent()
            keepAlive()
        }
    }

    private func readAccessState() {
        administer(.init(0x02, namespace: 0xffff_ffff, [0x0c | (52 / 4 - 1) << 16], reads: 52)) { [self] page in
            accessState = page.data[32]
            host.sendWaiting()
        }
    }

    private func awaitEvent() {
        admin?.execute(.init(0x0c)) { [self] event in
            guard event.status == 0 else { return }
            if event.result >> 16 & 0xff == 0x0c { readAccessState() }
            awaitEvent()
        }
    }

    private func keepAlive() {
        after(Self.keepAliveTimeout / 2) { [self] in
            execute(.init(0x18), on: admin, timeout: Self.keepAliveTimeout) { [self] _ in keepAlive() }
        }
    }

    // MARK: Requests

    func submit(_ command: NVMeQueue.Command, for request: Request) {
        requests.append(request)
        execute(command, on: io, timeout: Self.ioTimeout) { [self] completion in
            requests.removeAll { $0 === request }
            if completion.status & 0x700 == 0x300 {
                accessState = nil
                readAccessState()
            }
            host.completed(request, completion)
        }
    }

    // MARK: The end

    private func disconnect() {
        generation += 1
        for queue in [admin.take(), io.take()] { queue?.close() }
        (isLive, accessState) = (false, nil)
        let abandoned = requests
        requests = []
        host.repeatElsewhere(abandoned)
    }

    private func reset() {
        disconnect()
        if !isRemoved { after(Self.reconnectDelay, connect) }
    }

    private func remove() {
        isRemoved = true
        disconnect()
    }

    /// As `nvme disconnect` does.
    func shutDown() {
        guard isLive, requests.isEmpty else { return remove() }
        isLive = false
        execute(.init(0x7f, namespace: 0, [0, 0x14, 0x46_4001]), on: admin, timeout: Self.adminTimeout) { [self] _ in
            remove()
        }
        isRemoved = true
    }
}
