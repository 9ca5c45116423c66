import CephSession
import CephWire
import Conditions
import FileFormat
import FileStore
import FileWire
import Glibc
import MetadataServer
import Protocol
import Reports
import Storage
import Testing
import Wire

/// A metadata server, its pools and its clients. Events of different channels happen in a seeded random order.
final class World {
    struct Object {
        var data: [UInt8] = []
        var omap: [Bytes: Bytes] = [:]
    }

    var random: Seeded
    var now: UInt64 = 1000
    var (metadata, data): ([String: Object], [String: Object]) = ([:], [:])
    var clients: [ModelClient] = []
    var blocklist: [CephAddress] = []
    var record = FileSystemRecord(name: "files", metadataPool: PoolID(1), dataPool: PoolID(2), epoch: Epoch(1))
    var limits = ServerLimits()
    var lastNumber: UInt64 = 0
    private(set) var server: Server!
    private var channels: [String: [() -> Void]] = [:]

    /// The sizes are so small that leaves are divided, merged and evicted all the time.
    init(_ random: Seeded) {
        self.random = random
        (limits.store.leafRows, limits.store.logBytes, limits.store.cacheBytes, limits.store.fewestLeaves) = (
            8, 8000, 4000, 12
        )
        startServer()
    }

    deinit { server.core.shutdown() }

    var core: MetadataCore { server.core }

    func nextNumber() -> UInt64 {
        lastNumber += 1
        return lastNumber
    }

    func post(_ channel: String, _ event: @escaping () -> Void) { channels[channel, default: []].append(event) }

    func drop(channels prefix: String) { channels = channels.filter { !$0.key.hasPrefix(prefix) } }

    /// Whatever the former server had in flight is lost. `prepare` may change the pools before the successor reads them.
    func startServer(prepare: () -> Void = {}) {
        server?.core.shutdown()
        channels = [:]
        server = Server(self)
        prepare()
        record.serverSince += 1
        core.serve(record)
        for client in clients where client.isAlive { client.reconnect() }
    }

    func addClient(_ capability: String = "allow *", root: String = "/") -> ModelClient {
        let client = ModelClient(self, capability: capability, root: root)
        clients.append(client)
        run { client.isOpen || client.isRefused }
        return client
    }

    /// Runs one event, or lets time pass.
    func step() {
        if let name = channels.keys.sorted().randomElement(using: &random), Int.random(in: 0..<200, using: &random) > 0
        {
            let event = channels[name]?.removeFirst()
            if channels[name]?.isEmpty == true { channels[name] = nil }
            event?()
        } else {
            now += 100
            if now % 5000 == 0 { for client in clients where client.isAlive { client.renew() } }
            core.tick()
        }
        core.endTurn()
    }

    func run(sourceLocation: SourceLocation = #_sourceLocation, until isDone: () -> Bool) {
        let deadline = now + 300_000
        while !isDone(), now < deadline { step() }
        #expect(isDone(), "it hangs", sourceLocation: sourceLocation)
    }

    func run(seconds: UInt64) {
        let end = now + 1000 * seconds
        run { now >= end }
    }

    /// Waits for the result of something asynchronous.
    func result<Value>(_ begin: (@escaping (Value) -> Void) -> Void) throws -> Value {
        var value: Value?
        begin { value = $0 }
        run { value != nil }
        return try #require(value)
    }

    var beacon: MetadataBeacon { core.beacon(of: .init(instance: 1, name: "a", address: "")) }

    @discardableResult
    func command(_ words: String, _ arguments: [String: String] = [:]) throws -> MetadataBeacon.CommandResult {
        let id = nextNumber()
        core.execute(.init(id: id, words: words, arguments: arguments))
        server.hasResults = false
        run { server.hasResults && beacon.results.contains { $0.id == id } }
        let result = try #require(beacon.results.first { $0.id == id })
        return result.errno == EINPROGRESS ? try command(words, arguments) : result
    }

    static func execute(_ steps: [ObjectOperation], on stored: inout Object?) -> (Int32, [Bytes]) {
        var (object, output) = (stored ?? Object(), Bytes.empty)
        guard stored != nil || steps.contains(where: { $0.isWrite && $0 != .remove }) else { return (ENOENT, []) }
        for step in steps {
            switch step {
            case .remove:
                stored = nil
                return (0, [])
            case .write(let offset, let bytes): object.data = object.data.prefix(Int(offset)) + bytes.array
            case .writeFull(let bytes): object.data = bytes.array
            case .truncate(let size): object.data = Array(object.data.prefix(Int(size)))
            case .read(let offset, let length):
                output = Bytes(Array(object.data.dropFirst(Int(offset)).prefix(Int(length))))
            case .stat: output = ObjectStatus(size: UInt64(object.data.count), version: .zero, modified: 0).encoded
            case .setOmap(let entries): for entry in entries { object.omap[entry.key] = entry.value }
            case .removeOmap(let keys): for key in keys { object.omap[key] = nil }
            case .clearOmap: object.omap = [:]
            case .listOmap(let after, _, _):
                let rows = object.omap.filter { $0.key > after }.sorted { $0.key < $1.key }
                output = .encoding { w in
                    w.writeArray(rows.prefix(6)) { KeyValue($1.key, $1.value).encode(into: &$0) }
                    w.writeBool(rows.count > 6)
                }
            default: #expect(step == .tryWhenFull || step == .create(exclusive: false))
            }
        }
        stored = object
        return (0, [output])
    }
}

/// The environment of one run of the server.
final class Server: ServerEnvironment {
    private unowned let world: World
    private(set) var core: MetadataCore!
    var connections: [SessionID: ModelClient] = [:]
    var hasResults = false
    /// While true, the OSDs do not answer.
    var isCutOff = false

    init(_ world: World) {
        self.world = world
        core = MetadataCore(environment: self, limits: world.limits)
    }

    var nowMilliseconds: UInt64 { world.now }
    var wallNanoseconds: UInt64 { world.now * 1_000_000 }
    func random() -> UInt64 { world.random.next() }
    func log(_ line: String) {}
    func fail(_ reason: String) { Issue.record("the server fails: \(reason)") }
    func requestTurn() { world.post("turn") {} }
    func requestBeacon() { hasResults = true }
    func setReading(_ isReading: Bool, from connection: SessionID) {}
    func close(_ connection: SessionID) { connections[connection] = nil }

    func send(_ message: CephMessage, to connection: SessionID) {
        guard let client = connections[connection] else { return }
        world.post("link \(client.id) down") { client.received(message) }
    }

    /// A crash can come between the execution and the reply.
    private func request(
        _ channel: String, _ execute: @escaping () -> (Int32, [Bytes]), _ then: @escaping (Int32, [Bytes]) -> Void
    ) {
        guard !isCutOff else { return }
        world.post(channel) { [world] in
            let (errno, outputs) = execute()
            world.post("reply \(channel)") { then(errno, outputs) }
        }
    }

    func perform(_ steps: [ObjectOperation], onMetadata object: String, then: @escaping (Int32, [Bytes]) -> Void) {
        request(object, { [world] in World.execute(steps, on: &world.metadata[object]) }, then)
    }

    func perform(_ steps: [ObjectOperation], onData object: DataObject, then: @escaping (Int32, [Bytes]) -> Void) {
        request(object.name, { [world] in World.execute(steps, on: &world.data[object.name]) }, then)
    }

    func createSnap(then: @escaping (UInt64?) -> Void) { world.post("monitor") { [world] in then(world.nextNumber()) } }
    func removeSnap(_ id: UInt64, then: @escaping (Bool) -> Void) { world.post("monitor") { then(true) } }

    func blocklist(_ address: CephAddress, then: @escaping (UInt32) -> Void) {
        world.post("monitor") { [world] in
            world.blocklist.append(address)
            then(world.record.serverSince + 1)
        }
    }
}
