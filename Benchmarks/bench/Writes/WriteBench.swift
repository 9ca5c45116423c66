import AllocationCounter
import CRUSH
@preconcurrency import Glibc
import ClusterMap
import OSD
import Protocol
import Wire

/// `bench writes DIR [--seconds S] [--depth N] [--writes N | --reads N]`: the cost of a replicated 4 KiB write in the
/// program alone. Three OSDs with production cores and stores run in one thread, without sockets and disk; messages are
/// encoded and decoded as between processes. With `--writes` or `--reads`, it executes exactly that many requests, for
/// tools that count instructions.
final class WriteBench {
    static let cluster = UniqueID(high: 1, low: 2)
    private static let objects = 256
    /// How many blocks are written before they are read.
    private static let readBlocks: UInt64 = 1000

    private var osds: [BenchOSD] = []
    private var map = OSDMap(cluster: WriteBench.cluster, crush: .newCluster(failureDomain: .osd))
    private let pool: Pool
    /// By PG seed, as a client remembers them.
    private var primaries: [OSDID] = []
    private var (begun, done): (UInt64, UInt64) = (0, 0)

    static func endpoint(of osd: OSDID) -> Endpoint { Endpoint(host: "127.0.0.1", port: 6800 + UInt16(osd.rawValue)) }

    /// The session between two OSDs, by opener and target; the client's session is `client`.
    static func session(from: OSDID, to: OSDID) -> SessionID {
        SessionID(UInt64(from.rawValue) << 8 | UInt64(to.rawValue))
    }
    private static let client = SessionID(1 << 16)

    static func run(_ arguments: [String]) {
        var (seconds, depth) = (5.0, 32)
        var (writes, reads): (UInt64?, UInt64?)
        var directory: String?
        var rest = arguments[...]
        while let argument = rest.popFirst() {
            switch argument {
            case "--seconds": seconds = rest.popFirst().flatMap(Double.init) ?? seconds
            case "--depth": depth = rest.popFirst().flatMap { Int($0) } ?? depth
            case "--writes": writes = rest.popFirst().flatMap { UInt64($0) }
            case "--reads": reads = rest.popFirst().flatMap { UInt64($0) }
            case _ where argument.hasPrefix("-"): Bench.fail("unknown argument \(argument): see tools/bench --help")
            default: directory = argument
            }
        }
        guard let directory, mkdir(directory, 0o700) == 0 else { Bench.fail("writes takes a directory to make") }
        do {
            let bench = try WriteBench()
            try bench.start(directory)
            if let reads { return try bench.read(times: reads, depth: UInt64(max(1, depth))) }
            try bench.measure(seconds: seconds, writes: writes, depth: UInt64(max(1, depth)))
        } catch {
            Bench.fail("writes: \(error)")
        }
    }

    private init() throws {
        pool = Pool(id: PoolID(1), name: "rbd", size: 3, minSize: 2, groupCount: 64, rule: 0, created: Epoch(1))
        for number in 0..<3 as Range<Int32> {
            let id = OSDID(number)
            try map.crush.add(id, weight: .one, host: "host")
            var record = OSDRecord(uuid: UniqueID(high: 7, low: UInt64(number)))
            record.markUp(in: Epoch(1), incarnation: 1, endpoint: Self.endpoint(of: id))
            record.upThru = Epoch(1)
            map.osds[id] = record
        }
        map.pools[pool.id] = pool
        map.epoch = Epoch(1)
        map.flags.level = .newest
        for seed in 0..<pool.groupCount {
            let group = PGID(pool: pool.id, seed: seed)
            guard let primary = map.placement(of: group).primary else { Bench.fail("\(group) has no primary") }
            primaries.append(primary)
        }
    }

    func deliver(_ payload: Bytes, on session: SessionID, from osd: OSDID) {
        guard session != Self.client else { return answer(payload) }
        let (opener, other) = (Int32(session.rawValue >> 8), Int32(session.rawValue & 255))
        osds[Int(opener == osd.rawValue ? other : opener)].enqueue(payload, from: session)
    }

    private func answer(_ payload: Bytes) {
        guard case .operationReply(let reply)? = try? Message(decoding: payload), reply.outcome == .done(errno: 0)
        else {
            Bench.fail("a request has failed")
        }
        done += 1
    }

    private func start(_ directory: String) throws {
        for number in 0..<3 as Range<Int32> {
            osds.append(try BenchOSD(OSDID(number), directory: "\(directory)/\(number)", cluster: self))
        }
        for osd in osds {
            for other in osds where other !== osd {
                osd.core.opened(
                    Self.session(from: other.id, to: osd.id), by: .osd(other.id, incarnation: 1))
            }
            osd.core.opened(Self.client, by: .client("bench"))
            osd.core.mapReceived(map)
        }
    }

    private func measure(seconds: Double, writes: UInt64?, depth: UInt64) throws {
        var random = BenchGenerator()
        let data = Bytes(repeating: 0x5a, count: StoreBench.blockSize)
        func write() { send(&random) { .write(offset: $0, data: data) } }
        // Until every unit of the area is allocated and the stores have begun checkpoints.
        if writes == nil { try run(until: 100_000, depth: depth, write) }
        for osd in osds { osd.used = (0, 0) }
        let before = done, ending = Bench.now + seconds
        repeat {
            try run(until: writes ?? done + 10_000, depth: depth, write)
        } while writes == nil && Bench.now < ending
        let made = Double(done - before)
        let time = osds.reduce(0) { $0 + $1.used.time }, allocations = osds.reduce(0) { $0 + $1.used.allocations }
        Bench.show(
            "a replicated 4 KiB write in the program, all three OSDs, µs", Bench.decimal(Double(time) / 1000 / made))
        Bench.show("allocations", Bench.decimal(Double(allocations) / made))
    }

    /// Reads the same blocks again and again. They hold zeros, because the device returns nothing else.
    private func read(times: UInt64, depth: UInt64) throws {
        var random = BenchGenerator()
        let zeros = Bytes(repeating: 0, count: StoreBench.blockSize)
        try run(until: Self.readBlocks, depth: depth) { send(&random) { .write(offset: $0, data: zeros) } }
        try grantLeases()
        try run(until: Self.readBlocks + times, depth: depth) {
            if begun % Self.readBlocks == 0 { random = BenchGenerator() }
            send(&random) { .read(offset: $0, length: UInt32(StoreBench.blockSize)) }
        }
    }

    /// Stops the clocks, and lets the OSDs exchange heartbeats.
    private func grantLeases() throws {
        for osd in osds { osd.lastMillisecond = osd.nowMilliseconds }
        for _ in 0..<4 {
            for osd in osds { osd.core.tick() }
            for osd in osds { try osd.turn() }
        }
    }

    /// Calls `request` to keep `depth` requests in flight, until `total` are done.
    private func run(until total: UInt64, depth: UInt64, _ request: () -> Void) throws {
        var idleTurns = 0
        while done < total {
            let before = done
            defer { idleTurns = done == before ? idleTurns + 1 : 0 }
            if idleTurns == 10_000_000 { Bench.fail("the OSDs do not answer") }
            while begun < min(total, done + depth) { request() }
            for osd in osds {
                let (began, allocations) = (nanoseconds(), allocation_count())
                try osd.turn()
                osd.used.time += nanoseconds() - began
                osd.used.allocations += allocation_count() - allocations
            }
        }
    }

    /// Sends a request for a random block. `step` gets its offset.
    private func send(_ random: inout BenchGenerator, _ step: (UInt64) -> ObjectOperation) {
        let object = StoreBench.object(random.number(below: Self.objects))
        let block = random.number(below: StoreBench.objectSize / StoreBench.blockSize)
        let group = pool.group(ofHash: object.hash)
        begun += 1
        let request = OperationRequest(
            id: RequestID(client: 0x5eed, number: begun), epoch: map.epoch, group: group, object: object,
            steps: [step(UInt64(block * StoreBench.blockSize))])
        osds[Int(primaries[Int(group.seed)].rawValue)].enqueue(
            Message.operation(request).encoded.joined, from: Self.client)
    }
}
