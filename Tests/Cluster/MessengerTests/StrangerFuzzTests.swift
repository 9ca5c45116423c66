import AllocationCounter
import Authentication
import ClusterMap
import Conditions
import Glibc
import Messenger
import SecureTransport
import Testing
import Wire

/// Whatever a stranger sends, from the first byte on: it is never let in, and costs little.
@Suite struct StrangerFuzzTests {
    private static let trials = 3000
    /// What a connection may bring the stranger for what it has sent: a server's flight, or a refusal.
    private static let answerBytes = 1024
    /// All memory that is asked for meanwhile.
    private static let memoryBytes: UInt64 = 512 << 10

    /// One end that listens, and what it has answered.
    private final class Door {
        let node: Node
        var answered = 0

        init() {
            node = Node("a", .monitor("a"), incarnation: 1, in: SimulatedNetwork(Seeded(seed: 1)))
            node.core = MessengerCore(
                identity: Identity(cluster: UniqueID(high: 1, low: 2), entity: .monitor("a"), incarnation: 1),
                gatekeeper: FixedGatekeeper(.knowing()), environment: node)
        }

        /// A connection on which that comes, in pieces.
        func knock(_ bytes: [UInt8], _ random: inout Seeded) throws {
            let id = try #require(node.core.accepted(from: "203.0.113.7:1", isLocal: false))
            var proof: AuthHandshake? = node.core.proofOfAccepted(isSameHost: false)
            var start = 0
            while start < bytes.count, node.core.connections[id.key] != nil {
                let end = Int.random(in: (start + 1)...bytes.count, using: &random)
                Bytes(Array(bytes[start..<end])).withUnsafeBytes { piece in
                    guard let present = proof else { return node.core.receive(piece, on: id) }
                    let outcome = present.receive(piece)
                    present.takeOutput { answered += $0.count }
                    switch outcome {
                    case .pending: break
                    case .failed(let why): node.core.disconnected(id, why: why)
                    case .done(let peer, _, let unread):
                        #expect(peer == nil, "a stranger has proven to be somebody")
                        proof = nil
                        node.core.receive(UnsafeRawBufferPointer(rebasing: piece.suffix(unread)), on: id)
                    }
                }
                start = end
            }
            node.core.disconnected(id, why: .closedByPeer)
        }
    }

    /// What somebody who knows the name, but not its key, would begin with; or who knows both, and is recorded.
    private static func clientHello(_ keys: TestKeys) throws -> [UInt8] {
        let credential = try #require(keys.shown)
        let proof = try AuthHandshake(showing: credential, to: .monitor, at: "there", encrypted: true)
        var bytes: [UInt8] = []
        proof.takeOutput { bytes += $0 }
        return bytes
    }

    /// A hello whose checksums hold, whatever its payload is.
    private static func frame(_ payload: [UInt8], kind: FrameKind) -> [UInt8] {
        let payload = Payload(Bytes(payload))
        let frame = OutgoingFrame(header: FrameHeader(kind, payload: payload), payload: payload)
        var bytes = [UInt8](repeating: 0, count: frame.byteCount)
        bytes.withUnsafeMutableBytes { frame.encode(into: $0) }
        return bytes
    }

    private static func mutate(_ bytes: inout [UInt8], _ random: inout Seeded) {
        for _ in 0..<Int.random(in: 1...4, using: &random) where !bytes.isEmpty {
            let place = Int.random(in: 0..<bytes.count, using: &random)
            switch Int.random(in: 0..<6, using: &random) {
            case 0: bytes[place] = .random(in: 0...255, using: &random)
            case 1: bytes[place] = [0, 1, 0x7f, 0x80, 0xff][Int.random(in: 0..<5, using: &random)]
            case 2: bytes.removeSubrange(place...)
            case 3: bytes.remove(at: place)
            case 4: bytes.insert(contentsOf: bytes[place...].prefix(64), at: place)
            default:
                let count = Int.random(in: 1...20_000, using: &random)
                bytes.insert(contentsOf: [UInt8](repeating: 0, count: count), at: place)
            }
        }
    }

    /// The processor time that this thread spends on the work. Other programs on the machine do not change it.
    private static func processorTime(of work: () throws -> Void) rethrows -> Duration {
        var start = timespec(), end = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &start)
        try work()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &end)
        return Duration(end) - Duration(start)
    }

    @Test func nothingAStrangerSendsLetsItInOrCostsMuch() throws {
        var random = Seeded(#function)
        let hellos = [try Self.clientHello(.showing("client.admin", 2)), try Self.clientHello(.showing())]
        let hello = Hello(
            method: .none, identity: Identity(cluster: nil, entity: .client("x"), incarnation: 1), cookie: 1,
            acceptorCookie: 0, attempt: 1, lastReceived: 0)
        let door = Door()
        // What is made once is not counted.
        try door.knock(hellos[0], &random)
        var slowest = Duration.zero, largest: UInt64 = 0
        for trial in 0..<Self.trials {
            var bytes: [UInt8]
            switch trial % 4 {
            case 0: bytes = hellos[Int.random(in: 0...1, using: &random)]
            case 1: bytes = hello.encoded().array
            case 2: bytes = Self.frame(hello.encoded().array, kind: .hello)
            default:
                bytes = (0..<Int.random(in: 1...2000, using: &random)).map { _ in .random(in: 0...255, using: &random) }
                if Bool.random(using: &random) { bytes.insert(contentsOf: [22, 3, 1], at: 0) }
            }
            Self.mutate(&bytes, &random)
            if trial % 4 == 1, bytes.count <= MessengerLimits.handshakeBytes {
                let kind = FrameKind(rawValue: .random(in: 1...7, using: &random)) ?? .hello
                if kind != .message { bytes = Self.frame(bytes, kind: kind) }
            }
            door.answered = 0
            let before = allocation_bytes()
            let time = try Self.processorTime { try door.knock(bytes, &random) }
            largest = max(largest, allocation_bytes() - before)
            slowest = max(slowest, time)
            #expect(door.answered <= Self.answerBytes, "trial \(trial): \(bytes.count) bytes are answered by more")
        }
        #expect(door.node.openSessions.isEmpty && door.node.core.connections.count == 0)
        #expect(door.node.core.handshakeCount == 0)
        #expect(slowest < .seconds(2), "one took \(slowest)")
        #expect(largest < Self.memoryBytes, "one took \(largest) bytes")
    }
}
