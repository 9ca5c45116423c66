import AllocationCounter
import Authentication
import ClusterMap
import Conditions
import Glibc
import Messenger
import SecureTransport
import Testing
import Wire

/// Whatever bytes an unauthenticated peer sends, it is never admitted and uses few resources.
@Suite struct StrangerFuzzTests {
    private static let trials = 3000
    /// The most bytes that the peer may get in response: a server's handshake flight, or a refusal.
    private static let answerBytes = 1024
    /// The limit on the memory allocated for one connection.
    private static let memoryBytes: UInt64 = 512 << 10

    /// A listening end, and the number of bytes that it has sent in response.
    private final class Listener {
        let node: Node
        var answered = 0

        init() {
            node = Node("a", .monitor("a"), incarnation: 1, in: SimulatedNetwork(Seeded(seed: 1)))
            node.core = MessengerCore(
                identity: Identity(cluster: UniqueID(high: 1, low: 2), entity: .monitor("a"), incarnation: 1),
                authenticator: FixedAuthenticator(.knowing()), environment: node)
        }

        /// Opens a connection and delivers the bytes in pieces.
        func deliver(_ bytes: [UInt8], _ random: inout Seeded) throws {
            let id = try #require(node.core.accepted(from: "203.0.113.7:1", isLocal: false))
            var handshake: AuthHandshake? = node.core.acceptorHandshake(isSameHost: false)
            var start = 0
            while start < bytes.count, node.core.connections[id.key] != nil {
                let end = Int.random(in: (start + 1)...bytes.count, using: &random)
                Bytes(Array(bytes[start..<end])).withUnsafeBytes { piece in
                    guard let present = handshake else { return node.core.receive(piece, on: id) }
                    let outcome = present.receive(piece)
                    present.takeOutput { answered += $0.count }
                    switch outcome {
                    case .pending: break
                    case .failed(let why): node.core.disconnected(id, why: why)
                    case .done(let peer, _, let unread):
                        #expect(peer == nil, "a stranger has proven to be somebody")
                        handshake = nil
                        node.core.receive(UnsafeRawBufferPointer(rebasing: piece.suffix(unread)), on: id)
                    }
                }
                start = end
            }
            node.core.disconnected(id, why: .closedByPeer)
        }
    }

    /// The first bytes from a client that knows the name but not its key, or from a recording of one that knows both.
    private static func clientHello(_ keys: TestKeys) throws -> [UInt8] {
        let credential = try #require(keys.shown)
        let handshake = try AuthHandshake(showing: credential, to: .monitor, at: "there", encrypted: true)
        var bytes: [UInt8] = []
        handshake.takeOutput { bytes += $0 }
        return bytes
    }

    /// A frame with valid checksums and any payload.
    private static func frame(_ payload: [UInt8], kind: FrameKind) -> [UInt8] {
        let payload = Payload(Bytes(payload))
        let frame = OutgoingFrame(header: FrameHeader(kind, payload: payload), payload: payload)
        var bytes = [UInt8](repeating: 0, count: frame.byteCount)
        bytes.withUnsafeMutableBytes { frame.encode(into: $0) }
        return bytes
    }

    private static func mutate(_ bytes: inout [UInt8], _ random: inout Seeded) {
        for _ in 0..<Int.random(in: 1...4, using: &random) where !bytes.isEmpty {
            let offset = Int.random(in: 0..<bytes.count, using: &random)
            switch Int.random(in: 0..<6, using: &random) {
            case 0: bytes[offset] = .random(in: 0...255, using: &random)
            case 1: bytes[offset] = [0, 1, 0x7f, 0x80, 0xff][Int.random(in: 0..<5, using: &random)]
            case 2: bytes.removeSubrange(offset...)
            case 3: bytes.remove(at: offset)
            case 4: bytes.insert(contentsOf: bytes[offset...].prefix(64), at: offset)
            default:
                let count = Int.random(in: 1...20_000, using: &random)
                bytes.insert(contentsOf: [UInt8](repeating: 0, count: count), at: offset)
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

    @Test func fuzzedInputIsRejectedCheaply() throws {
        var random = Seeded(#function)
        let hellos = [try Self.clientHello(.showing("client.admin", 2)), try Self.clientHello(.showing())]
        let hello = Hello(
            method: .none, identity: Identity(cluster: nil, entity: .client("x"), incarnation: 1), cookie: 1,
            acceptorCookie: 0, attempt: 1, lastReceived: 0)
        let listener = Listener()
        // One-time allocations are not counted.
        try listener.deliver(hellos[0], &random)
        var slowest = Duration.zero, largest: UInt64 = 0
        for trial in 0..<Self.trials {
            var bytes: [UInt8]
            switch trial % 4 {
            case 0: bytes = hellos[Int.random(in: 0...1, using: &random)]
            case 1: bytes = hello.encoded.array
            case 2: bytes = Self.frame(hello.encoded.array, kind: .hello)
            default:
                bytes = (0..<Int.random(in: 1...2000, using: &random)).map { _ in .random(in: 0...255, using: &random) }
                if Bool.random(using: &random) { bytes.insert(contentsOf: [22, 3, 1], at: 0) }
            }
            Self.mutate(&bytes, &random)
            if trial % 4 == 1, bytes.count <= MessengerLimits.handshakeBytes {
                let kind = FrameKind(rawValue: .random(in: 1...7, using: &random)) ?? .hello
                if kind != .message { bytes = Self.frame(bytes, kind: kind) }
            }
            listener.answered = 0
            let before = allocation_bytes()
            let time = try Self.processorTime { try listener.deliver(bytes, &random) }
            largest = max(largest, allocation_bytes() - before)
            slowest = max(slowest, time)
            #expect(listener.answered <= Self.answerBytes, "trial \(trial): \(bytes.count) bytes are answered by more")
        }
        #expect(listener.node.openSessions.isEmpty && listener.node.core.connections.count == 0)
        #expect(listener.node.core.handshakeCount == 0)
        #expect(slowest < .seconds(2), "one took \(slowest)")
        #expect(largest < Self.memoryBytes, "one took \(largest) bytes")
    }
}
