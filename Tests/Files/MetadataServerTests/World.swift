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

/// Metadata servers, their pools and their clients. Events of different channels happen in a seeded random order.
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
    var level = FormatLevel.newest
    var dataRequests = 0
    var lastNumber: UInt64 = 0
    /// By rank.
    private(set) var servers: [Server] = []
    /// The commands that the monitors hold until a server has sent the result.
    private var commands: [(rank: Int, command: MetadataBeacon.Command, done: (MetadataBeacon.CommandResult) -> Void)] =
        []
    /// While true, some calls time out at once, and are executed nevertheless.
    var callsTimeOut = false
    var silentHosts: [CephAddress.Host] = []
    /// These channels deliver nothing before the given time.
    var delays: [String: UInt64] = [:]
    private var timers: [(due: UInt64, event: () -> Void)] = []
    private var channels: [String: [() -> Void]] = [:]

    /// The limits are tiny, so that leaves are split, merged and evicted all the time.
    init(_ random: Seeded, ranks: Int = 1, omitting rule: CoherenceRule? = nil) {
        (self.random, limits.omittedRule) = (random, rule)
        (limits.store.leafRows, limits.store.logBytes, limits.store.cacheBytes, limits.store.minimumLeaves) = (
            8, 8000, 4000, 12
        )
        limits.migrationPartBytes = 1000
        (record.ranks, record.wantedRanks) = (Array(repeating: .init(), count: ranks), ranks)
        for rank in 0..<ranks { startServer(rank) }
        guard ranks > 1 else { return }
        run { servers.allSatisfy { $0.core.state == .active } }
        for rank in 0..<ranks { record.ranks[rank].isFormatted = true }
        publish()
    }

    deinit { for server in servers { server.core.shutdown() } }

    /// Gives the servers the changed record.
    func publish() { for server in servers { server.core.serve(record, as: server.rank) } }

    var server: Server { servers[0] }
    var core: MetadataCore { server.core }

    func nextNumber() -> UInt64 {
        lastNumber += 1
        return lastNumber
    }

    func post(_ channel: String, _ event: @escaping () -> Void) { channels[channel, default: []].append(event) }

    func later(milliseconds: UInt64, _ event: @escaping () -> Void) { timers.append((now + milliseconds, event)) }

    func drop(channels prefix: String) { channels = channels.filter { !$0.key.hasPrefix(prefix) } }

    /// Replaces a server, and drops its events in flight. `prepare` may change the pools before the new server reads
    /// them.
    func startServer(_ rank: Int = 0, prepare: () -> Void = {}) {
        if rank < servers.count { servers[rank].core.shutdown() }
        drop(channels: "\(rank) ")
        servers.replaceSubrange(rank..<min(rank + 1, servers.count), with: [Server(self, rank: rank)])
        prepare()
        record.ranks[rank].since += 1
        record.ranks[rank].server = .init(instance: nextNumber(), name: "a", address: "")
        servers[rank].core.serve(record, as: rank)
        for client in clients where client.isAlive { client.reconnect(to: rank) }
        for each in commands where each.rank == rank { deliver(each.command, to: rank) }
    }

    /// Stops a rank's server, changes its rows, and starts a new server.
    func restart(_ rank: Int = 0, after change: @escaping (FileTree) throws -> Void) {
        startServer(rank) {
            let store = RowStore(environment: servers[rank], limits: RowStoreLimits())
            var (isOpen, isDurable) = (false, false)
            store.open(rank: rank, mayCreate: false) { isOpen = true }
            run { isOpen }
            #expect(throws: Never.self) {
                let tree = FileTree(store)
                try tree.load()
                try tree.transaction { try change(tree) }
            }
            store.whenDurable { isDurable = true }
            run {
                store.commit()
                return isDurable
            }
        }
    }

    func relay(
        _ prefix: String, _ arguments: [String: String], to rank: Int,
        then done: @escaping (MetadataBeacon.CommandResult) -> Void
    ) {
        let command = MetadataBeacon.Command(id: nextNumber(), words: prefix, arguments: arguments)
        commands.append((rank, command, done))
        deliver(command, to: rank)
    }

    private func deliver(_ command: MetadataBeacon.Command, to rank: Int) {
        post("\(rank) command \(command.id)") { [self] in servers[rank].core.execute(command) }
    }

    func beacon(of rank: Int) -> MetadataBeacon {
        servers[rank].core.beacon(of: .init(instance: 1, name: "a", address: ""))
    }

    func takeResults(of rank: Int) {
        let beacon = beacon(of: rank)
        servers[rank].core.confirm(beacon)
        for result in beacon.results {
            if let index = commands.firstIndex(where: { $0.command.id == result.id }) {
                commands.remove(at: index).done(result)
            }
        }
    }

    func addClient(_ capability: String = "allow *", root: String = "/", isLinux: Bool = false) -> ModelClient {
        let client = ModelClient(self, capability: capability, root: root, isLinux: isLinux)
        clients.append(client)
        run { client.isOpen || client.isRefused }
        return client
    }

    /// Runs one event, or lets time pass.
    func step() {
        let ready = channels.keys.filter { delays[$0] ?? 0 <= now }
        if let name = ready.sorted().randomElement(using: &random), Int.random(in: 0..<200, using: &random) > 0 {
            let event = channels[name]?.removeFirst()
            if channels[name]?.isEmpty == true { channels[name] = nil }
            event?()
        } else {
            now += 100
            if now % 5000 == 0 { for client in clients where client.isAlive { client.renew() } }
            for server in servers { server.core.tick() }
            while let index = timers.firstIndex(where: { $0.due <= now }) { timers.remove(at: index).event() }
        }
        for server in servers { server.core.endTurn() }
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

    var beacon: MetadataBeacon { beacon(of: 0) }

    @discardableResult
    func command(_ prefix: String, _ arguments: [String: String] = [:]) throws -> MetadataBeacon.CommandResult {
        let result = try result { relay(prefix, arguments, to: 0, then: $0) }
        return result.errno == EINPROGRESS ? try command(prefix, arguments) : result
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
