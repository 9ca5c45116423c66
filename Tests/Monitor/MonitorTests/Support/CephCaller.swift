import Authentication
import CephSession
import CephWire
import ClusterMap
import Monitor
import Protocol
import Wire

/// A Ceph client of the monitor in a `World`. That monitor is the leader.
final class CephCaller {
    /// The result of a command.
    struct Answer {
        var errno: Int32
        var message: String
        var output: String
    }

    private let world: World
    private var peers: CephPeers
    private let session = SessionID(1)
    /// Its session with the monitor's core.
    private let inner: SessionID
    private var tid: UInt64 = 0

    /// Creates a client that claims to be `entity`. It has authenticated if `isProven` is set.
    init(_ world: World, as entity: String = "client.admin", isProven: Bool = false, atManager: Bool = false) {
        self.world = world
        peers = CephPeers(World.identity, world.map, records: world.core.records)
        let number = 4000 + UInt64(world.sent.count)
        inner = world.open(.client, incarnation: number, as: isProven ? entity : nil)
        let address = CephAddress(.any, .v4(0x7f00_0001), port: 0, nonce: 7)
        let dialed = CephAddress(.second, address.host, port: 3300, nonce: atManager ? CephManager.nonce : 0)
        var client = CephClient(number: number, address: address, dialed: dialed)
        client.entity = entity
        if isProven { client.authenticatedPeer = AuthenticatedPeer(entity: entity, capabilities: Capabilities([:])) }
        peers.opened(SessionID(1), by: client)
    }

    /// Sends a message, and returns those that the client gets.
    func send(_ kind: CephMessage.Kind, _ body: (inout ByteWriter) -> Void) throws -> [CephMessage] {
        tid += 1
        _ = peers.advance(world.map, nil)
        let message = CephMessage(kind, tid: tid, front: .encoding(body))
        return try perform(try peers.received(message, from: session, leads: true))
    }

    /// Like `send`, for a request that begins with the version fields of an older protocol and the fsid.
    func request(_ kind: CephMessage.Kind, _ body: (inout ByteWriter) -> Void) throws -> ByteReader {
        let answers = try send(kind) { w in
            w.writeZeros(18 + 16)
            body(&w)
        }
        guard answers.count == 1 else { throw WireError("\(answers.count) answers") }
        return ByteReader(answers[0].front)
    }

    /// Subscribes to something from its first version.
    func subscribe(_ name: String) throws -> [CephMessage] {
        try send(.subscribe) { w in
            w.writeU32(1)
            w.writeString(name)
            w.writeU64(0)
            w.writeU8(0)
        }
    }

    /// The messages that the client gets when the monitor sees the current records.
    func followRecords() throws -> [CephMessage] {
        let records = world.core.records
        return try perform(peers.advance(records, after: records.all))
    }

    /// Sends a command to the monitor. With `isTell`, it has the format for a single daemon.
    @discardableResult
    func command(_ json: String, isTell: Bool = false) throws -> Answer {
        let answers = try send(isTell ? .managerCommand : .command) { w in
            w.writeZeros(isTell ? 16 : 18 + 16)
            w.writeArray([json]) { $0.writeString($1) }
        }
        guard let answer = answers.first else { throw WireError("no answer to \(json)") }
        var reader = ByteReader(answer.front)
        _ = try reader.readRaw(isTell ? 0 : 18)
        let result = try reader.readI32(), message = try reader.readString(atMost: 4096)
        return Answer(errno: -result, message: message, output: String(answer.data.joined))
    }

    private func perform(_ actions: [CephPeers.Action]) throws -> [CephMessage] {
        var messages: [CephMessage] = []
        for action in actions {
            switch action {
            case .send(let message, _): messages.append(message)
            case .forward(let request, _):
                let words = request.words.joined(separator: " ")
                let reply = try world.command(inner, request.number, words, request.arguments)
                let next = try peers.handleReply(reply, on: session, leads: true)
                messages += try perform(next)
            }
        }
        return messages
    }
}
