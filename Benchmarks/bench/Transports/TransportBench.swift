import CSharedMemory
import CSupport
import CUring
import Glibc
import NBD
import NIOCore
import NIOPosix
import VirtioBlock

/// `bench transports [SECONDS]`: the cost of a request to a disk in memory by each protocol, with a small client in this
/// process. In awake mode, both sides poll, and the result is the elapsed time. In asleep mode, they are woken, and the
/// result is the processor time.
enum TransportBench {
    static let diskBytes: UInt64 = 256 << 20

    /// A client that keeps a number of 4 KiB requests in flight.
    protocol Client: AnyObject {
        /// Works until `end`, and returns the number of answered requests.
        func work(isWrite: Bool, depth: Int, isAwake: Bool, until end: Double) -> Int
    }

    static func run(_ arguments: [String]) {
        let seconds = arguments.first.flatMap { Double($0) } ?? 1
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.next()
        var template = Array("/tmp/nacre-transports-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil, let disk = MemoryDisk(size: diskBytes) else { Bench.fail("no directory") }
        let directory = template.withUnsafeBufferPointer { String(cString: $0.baseAddress!) }
        let (nbd, shared) = ("\(directory)/nbd", "\(directory)/vhost")
        let exports = SoleExport(disk)
        guard
            let server = try? VirtioBlockServer(
                path: shared, export: "", of: exports, sharing: ByteBudget(), on: loop, report: { Bench.fail($0) })
        else { Bench.fail("cannot listen") }
        let listening = loop.makeFutureWithTask {
            let server = await NBDServer(directory: exports, on: loop)
            try await server.listen(on: .unix(path: nbd))
            return server
        }
        guard let nbdServer = try? listening.wait() else { Bench.fail("cannot listen") }
        let clients: [(String, any Client)] = [("NBD", NBDClient(nbd)), ("vhost-user", SharedClient(shared))]
        for (_, client) in clients {
            _ = client.work(isWrite: true, depth: 64, isAwake: false, until: Bench.now + 0.3)
        }
        print("| | | in flight | µs a request | server's CPU µs | client's CPU µs |\n|---|---|---|---|---|---|")
        for isAwake in [true, false] {
            try? loop.submit { nacre_look_before_sleeping(isAwake ? 50 : 0) }.wait()
            for (isWrite, depth) in [(false, 1), (true, 1), (false, 64), (true, 64)] {
                var figures: [[[Double]]] = [[], []]
                for _ in 0..<5 {
                    for (index, (_, client)) in clients.enumerated() {
                        let before = (Bench.now, cpu(of: loop), ownCPU())
                        let count = Double(
                            client.work(
                                isWrite: isWrite, depth: depth, isAwake: isAwake, until: before.0 + seconds))
                        figures[index].append([
                            (Bench.now - before.0) / count * 1e6, (cpu(of: loop) - before.1) / count * 1e6,
                            (ownCPU() - before.2) / count * 1e6,
                        ])
                    }
                }
                for (index, (name, _)) in clients.enumerated() {
                    let medians = (0..<3).map { part in figures[index].map { $0[part] }.sorted()[2] }
                    print(
                        "| \(name), \(isAwake ? "awake" : "asleep") | \(isWrite ? "write" : "read") | \(depth) | "
                            + medians.map(Bench.decimal).joined(separator: " | ") + " |")
                }
            }
        }
        _ = try? loop.makeFutureWithTask { await server.stop(within: .seconds(1)) }.wait()
        _ = try? loop.makeFutureWithTask { await nbdServer.stop(within: .seconds(1)) }.wait()
        for path in [nbd, shared] { unlink(path) }
        rmdir(directory)
    }

    private static func cpu(of loop: any EventLoop) -> Double { (try? loop.submit { ownCPU() }.wait()) ?? 0 }

    private static func ownCPU() -> Double {
        var time = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }

    static func connect(_ path: String) -> CInt {
        let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0)
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
        let result = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                Glibc.connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
            }
        }
        guard result == 0 else { Bench.fail("cannot connect to \(path)") }
        return descriptor
    }

    /// The offset of a random block.
    static func offset(_ state: inout UInt64) -> UInt64 {
        state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return (state >> 33) % (diskBytes / 4096) * 4096
    }
}

/// An NBD client with simple replies, which sends and receives as much as possible at once.
private final class NBDClient: TransportBench.Client {
    private let descriptor: CInt
    private var random: UInt64 = 1
    private let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 1 << 20, alignment: 16)

    init(_ path: String) {
        descriptor = TransportBench.connect(path)
        receive(18, isAwake: false)
        // Requests no zeros after the size; then the option that opens the default export.
        let hello: [UInt8] = [0, 0, 0, 3] + Array("IHAVEOPT".utf8) + [0, 0, 0, 1, 0, 0, 0, 0]
        _ = hello.withUnsafeBytes { write(descriptor, $0.baseAddress, $0.count) }
        receive(10, isAwake: false)
    }

    /// Receives at least `least` bytes, and at most `most`; returns their number.
    @discardableResult
    private func receive(_ least: Int, most: Int? = nil, at start: Int = 0, isAwake: Bool) -> Int {
        var have = 0
        while have < least {
            let count = recv(
                descriptor, buffer.baseAddress! + start + have, (most ?? least) - have,
                isAwake ? Int32(MSG_DONTWAIT) : 0)
            if count < 0, errno == EAGAIN { continue }
            guard count > 0 else { Bench.fail("the NBD server has gone") }
            have += count
        }
        return have
    }

    private func request(_ count: Int, isWrite: Bool) {
        var end = 0
        for _ in 0..<count {
            buffer.storeBytes(of: UInt32(0x2560_9513).bigEndian, toByteOffset: end, as: UInt32.self)
            buffer.storeBytes(of: UInt32(isWrite ? 1 : 0).bigEndian, toByteOffset: end + 4, as: UInt32.self)
            buffer.storeBytes(of: 0, toByteOffset: end + 8, as: UInt64.self)
            buffer.storeBytes(
                of: TransportBench.offset(&random).bigEndian, toByteOffset: end + 16, as: UInt64.self)
            buffer.storeBytes(of: UInt32(4096).bigEndian, toByteOffset: end + 24, as: UInt32.self)
            // Any data will do, so the buffer's content is sent.
            end += isWrite ? 28 + 4096 : 28
        }
        var sent = 0
        while sent < end {
            let count = write(descriptor, buffer.baseAddress! + sent, end - sent)
            guard count > 0 else { Bench.fail("the NBD server has gone") }
            sent += count
        }
    }

    func work(isWrite: Bool, depth: Int, isAwake: Bool, until end: Double) -> Int {
        let size = isWrite ? 16 : 16 + 4096
        var (answered, left, inFlight) = (0, 0, depth)
        request(depth, isWrite: isWrite)
        while inFlight > 0 {
            // A partial reply is completed with the next ones.
            left += receive(1, most: inFlight * size - left, isAwake: isAwake)
            let complete = left / size
            left %= size
            answered += complete
            inFlight -= complete
            guard complete > 0, Bench.now < end else { continue }
            request(complete, isWrite: isWrite)
            inFlight += complete
        }
        return answered
    }
}

/// A vhost-user front end with one queue, used like a virtio driver.
private final class SharedClient: TransportBench.Client {
    private let socket: FrontEndSocket
    private let memory: UnsafeMutableRawPointer
    private let kick = nacre_eventfd()
    private let call = nacre_eventfd()
    private var random: UInt64 = 1
    private var (available, used): (UInt16, UInt16) = (0, 0)

    // The layout of the shared memory: rings of 256 entries, then for each request its header, status and data.
    private static let (entries, availableAt, usedAt, requestsAt) = (256, 4096, 8192, 16384)
    private static let (requestBytes, guestStart) = (8192, 1 << 32 as UInt64)

    init(_ path: String) {
        socket = FrontEndSocket(TransportBench.connect(path))
        let size = 1 << 20
        let file = nacre_sealed_memory(size)
        guard file >= 0, let memory = mmap(nil, size, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0), memory != MAP_FAILED
        else { Bench.fail("no shared memory") }
        self.memory = memory
        // Makes reads of it block.
        _ = fcntl(call, F_SETFL, 0)
        let start = UInt64(UInt(bitPattern: memory))
        notify(.setOwner)
        _ = ask(FrontEndMessage(.getFeatures))
        notify(.setFeatures, [1 << 32 | 1 << 30 | 1 << 28])
        notify(.setMemory, [1, Self.guestStart, UInt64(size), start, 0], files: [file])
        notify(.setRingSize, [UInt64(Self.entries) << 32])
        notify(.setRingBase, [0])
        notify(.setRingAddresses, [0, start, start + UInt64(Self.usedAt), start + UInt64(Self.availableAt), 0])
        notify(.setCall, [0], files: [call])
        notify(.setKick, [0], files: [kick])
        notify(.enableRing, [1 << 32])
        guard ask(FrontEndMessage(.getQueueCount)) != nil else { Bench.fail("the back end has gone") }
    }

    private func notify(_ request: FrontEndMessage.Request, _ words: [UInt64] = [], files: [CInt] = []) {
        socket.send(FrontEndMessage(request, words, files: files))
    }

    private func ask(_ message: FrontEndMessage) -> FrontEndMessage? {
        socket.send(message)
        return socket.receive()
    }

    /// Prepares three descriptors for each request, which do not change.
    private func prepare(_ depth: Int, isWrite: Bool) {
        for number in 0..<depth {
            let request = Self.requestsAt + number * Self.requestBytes
            let pieces: [(Int, UInt64, UInt64)] = [
                (request, 16, 1), (request + 4096, 4096, isWrite ? 1 : 3), (request + 16, 1, 2),
            ]
            for (index, (offset, length, flags)) in pieces.enumerated() {
                let entry = memory + 16 * (3 * number + index)
                entry.storeBytes(of: Self.guestStart + UInt64(offset), as: UInt64.self)
                let next = UInt64(3 * number + index + 1)
                entry.storeBytes(of: length | flags << 32 | next << 48, toByteOffset: 8, as: UInt64.self)
            }
            (memory + request).storeBytes(of: isWrite ? 1 : 0, as: UInt64.self)
        }
    }

    private func submit(_ head: Int) {
        let header = memory + Self.requestsAt + head / 3 * Self.requestBytes
        header.storeBytes(of: TransportBench.offset(&random) / 512, toByteOffset: 8, as: UInt64.self)
        (memory + Self.availableAt + 4 + 2 * (Int(available) % Self.entries)).storeBytes(
            of: UInt16(head), as: UInt16.self)
        available &+= 1
    }

    /// Makes submitted requests available.
    private func publish() {
        SharedWord(memory + Self.availableAt + 2).store(available)
        guard SharedWord(memory + Self.usedAt).load() & 1 == 0 else { return }
        var one: UInt64 = 1
        _ = write(kick, &one, 8)
    }

    /// Waits until a request was answered.
    private func wait(isAwake: Bool) {
        let answered = SharedWord(memory + Self.usedAt + 2)
        while answered.load() == used {
            if isAwake { continue }
            SharedWord(memory + Self.availableAt).store(0)
            if answered.load() == used {
                var count: UInt64 = 0
                _ = read(call, &count, 8)
            }
            SharedWord(memory + Self.availableAt).store(1)
        }
    }

    func work(isWrite: Bool, depth: Int, isAwake: Bool, until end: Double) -> Int {
        prepare(depth, isWrite: isWrite)
        SharedWord(memory + Self.availableAt).store(1)
        for number in 0..<depth { submit(3 * number) }
        publish()
        var (answered, inFlight) = (0, depth)
        while inFlight > 0 {
            wait(isAwake: isAwake)
            let shouldContinue = Bench.now < end
            let last = SharedWord(memory + Self.usedAt + 2).load()
            while used != last {
                let entry = memory + Self.usedAt + 4 + 8 * (Int(used) % Self.entries)
                let head = Int(entry.load(as: UInt32.self))
                guard (memory + Self.requestsAt + head / 3 * Self.requestBytes + 16).load(as: UInt8.self) == 0 else {
                    Bench.fail("a request failed")
                }
                used &+= 1
                answered += 1
                if shouldContinue { submit(head) } else { inFlight -= 1 }
            }
            if shouldContinue { publish() }
        }
        return answered
    }
}
