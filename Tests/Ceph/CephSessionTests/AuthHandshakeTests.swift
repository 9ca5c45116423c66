import Authentication
import CephSession
import CephWire
import Testing
import Wire

/// cephx authentication and msgr2 secure mode.
@Suite struct AuthHandshakeTests {
    private let peer = AuthenticatedPeer(entity: "client.vms", capabilities: .everything)

    private func gate(_ secret: Secret) -> Gate {
        let gate = Gate()
        gate.admitsUnauthenticated = false
        gate.known[Bytes("client.vms")] = Admission(secret: secret, peer: peer)
        return gate
    }

    private func secret(_ byte: UInt8, size: Int = 16, _ cipher: Secret.Cipher = .aes) throws -> Secret {
        try #require(Secret(Bytes(repeating: byte, count: size), cipher: cipher))
    }

    private func logIn(
        _ secret: Secret, _ gate: Gate, after former: ProvingClient.Tickets? = nil
    ) throws -> ProvingClient.Tickets {
        let client = try ProvingClient(to: .monitor, from: "127.0.0.1", gate)
        let tickets = try client.logIn(secret, modes: [1], after: former)
        return try #require(tickets)
    }

    private static let keys: [(size: Int, cipher: Secret.Cipher)] = [(16, .aes), (32, .aes), (32, .aes256k)]

    @Test(arguments: [0, 1, 2], [[1], [2, 1]] as [[UInt32]])
    func correctKeyIsAccepted(key: Int, modes: [UInt32]) throws {
        let (size, cipher) = Self.keys[key]
        let secret = try secret(7, size: size, cipher), gate = gate(secret)
        let client = try ProvingClient(to: .monitor, from: "127.0.0.1", gate)
        let tickets = try #require(try client.logIn(secret, modes: modes))
        #expect(tickets.osdKey.cipher == cipher)
        #expect(try client.open()?.authenticatedPeer == peer)
        let other = try ProvingClient(to: .osd, from: "127.0.0.1", gate)
        #expect(try other.show(tickets, modes: modes))
        #expect(try other.open()?.authenticatedPeer == peer)
        for (front, data) in [(1, 0), (48, 0), (5000, 0), (100, 1), (16, 4096), (160, 1 << 20)] {
            guard case .message(let message)? = try other.send(front: front, data: data).first else {
                Issue.record("a message of \(front) and \(data) bytes is lost")
                return
            }
            #expect(message.tid == 5 && message.front.count == front && message.data.count == data)
        }
    }

    @Test func wrongKeyIsRejected() throws {
        let client = try ProvingClient(to: .monitor, from: "127.0.0.1", gate(try secret(7)))
        #expect(try client.logIn(try secret(8), modes: [1]) == nil)
        #expect(client.refusal == -13)
        #expect(try client.logIn(try secret(7), modes: [1]) != nil)
    }

    @Test func remoteClientMustUseSecureMode() throws {
        let secret = try secret(7)
        let client = try ProvingClient(to: .monitor, from: "10.0.0.9", gate(secret))
        #expect(try client.logIn(secret, modes: [1]) == nil)
        // The error must be EOPNOTSUPP, or it would look like a wrong key.
        #expect(client.refusal == -95)
        #expect(client.logged.count == 1 && client.logged[0].contains("ms_client_mode"))
        #expect(try client.logIn(secret, modes: [1, 2]) != nil)
        #expect(try client.open() != nil)
    }

    @Test func osdRequiresValidTicketAndItsKey() throws {
        let secret = try secret(7), gate = gate(secret)
        let client = try ProvingClient(to: .monitor, from: "127.0.0.1", gate)
        var tickets = try #require(try client.logIn(secret, modes: [1]))
        gate.known[tickets.osd] = nil
        let other = try ProvingClient(to: .osd, from: "127.0.0.1", gate)
        #expect(try !other.show(tickets, modes: [1]))
        gate.known[tickets.osd] = Admission(secret: secret, peer: peer)
        tickets.osdKey = try self.secret(9)
        #expect(throws: WireError.self) { _ = try other.show(tickets, modes: [1]) }
    }

    /// The four words of the HMAC-SHA256 of both challenges, folded into one.
    @Test func aes256kResponseIsFoldedSignature() throws {
        let seal = Gate().seal(try secret(7, size: 32, .aes256k))
        #expect(seal.challengeResponse(Bytes("abcdefgh"), Bytes("12345678")) == 0x1e4a_817e_e297_bfb1)
    }

    @Test func keyWithoutMonitorCapsIsRejected() throws {
        let secret = try secret(7), gate = gate(secret)
        gate.known[Bytes("client.vms")]?.peer.capabilities = Capabilities([.osd: "allow *"])
        let client = try ProvingClient(to: .monitor, from: "127.0.0.1", gate)
        #expect(try client.logIn(secret, modes: [1]) == nil)
        #expect(client.refusal == -13)
    }

    @Test func clientKeepsGlobalIDOnlyWithItsAuthTicket() throws {
        let secret = try secret(7), gate = gate(secret)
        let first = try logIn(secret, gate)
        #expect(try logIn(secret, gate, after: first).number == first.number)
        var other = try logIn(secret, gate)
        other.number = first.number
        #expect(try logIn(secret, gate, after: other).number == first.number + 2)
    }

    @Test func ticketIsBoundToGlobalID() throws {
        let secret = try secret(7), gate = gate(secret)
        var tickets = try logIn(secret, gate)
        tickets.number += 1
        #expect(try !ProvingClient(to: .osd, from: "127.0.0.1", gate).show(tickets, modes: [1]))
        // A ticket from before the format level that binds numbers.
        gate.known[tickets.osd]?.clientNumber = nil
        #expect(try ProvingClient(to: .osd, from: "127.0.0.1", gate).show(tickets, modes: [1]))
        // A ticket of Nacre's own protocol.
        tickets.osdKey = try self.secret(9, size: Secret.standardSize)
        gate.known[tickets.osd]?.secret = tickets.osdKey
        #expect(try !ProvingClient(to: .osd, from: "127.0.0.1", gate).show(tickets, modes: [1]))
    }

    @Test func addressOfNacreClientIsRejected() throws {
        let secret = try secret(7), gate = gate(secret)
        let client = try ProvingClient(to: .monitor, from: "127.0.0.1", gate)
        #expect(try client.logIn(secret, modes: [1]) != nil)
        #expect(throws: WireError.self) { _ = try client.open(at: "\(CephInstance.address(ofNativeClient: 5).host)") }
    }

    @Test func managerSharesMonitorPort() throws {
        let secret = try secret(7), gate = gate(secret)
        let manager = try ProvingClient(to: .manager, from: "127.0.0.1", gate)
        let tickets = try logIn(secret, gate)
        #expect(try manager.show(tickets, modes: [1]))
        let client = try #require(try manager.open())
        #expect(client.isAtManager && client.number == tickets.number && client.entity == "client.vms")
    }
}
