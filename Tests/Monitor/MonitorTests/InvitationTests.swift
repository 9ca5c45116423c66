import Authentication
import ClusterMap
import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// How another host joins.
@Suite struct InvitationTests {
    @Test func tokenRoundTrips() throws {
        let secret = try #require(Secret(Bytes("0123456789abcdef0123456789abcdef")))
        for places in ["10.1.0.5:6789", "[fd00::1]:6789,node1.example:3300"] {
            let invitation = try #require(Invitation(token: "\(places)/4f3a9c12/\(secret.text)"))
            #expect(invitation.monitors.map(\.description).joined(separator: ",") == places)
            #expect(invitation.invitee.text == "client.invited-4f3a9c12" && invitation.secret == secret)
            #expect(invitation.token == "\(places)/4f3a9c12/\(secret.text)")
            for cut in 1..<invitation.token.utf8.count {
                #expect(Invitation(token: String(invitation.token.dropLast(cut))) == nil, "without the last \(cut)")
            }
        }
    }
    @Test func tokenExpiresAfterOneHour() throws {
        let world = try World(endpoint: Endpoint(host: "10.0.0.1", port: 6789))
        let first = world.open(.client)
        for (number, step) in ["prepare", "require"].enumerated() {
            #expect(try world.command(first, UInt64(number + 1), "auth \(step)").errno == 0)
        }
        let invited = try world.command(world.open(.client, as: "client.admin"), 1, "auth invite")
        let token = try #require(
            String(invited.output).split(separator: "\"").first { Invitation(token: String($0)) != nil })
        let guest = try #require(Invitation(token: String(token))).invitee.text
        func join() throws -> CommandReply {
            let session = world.open(.client, incarnation: world.nowMilliseconds, as: guest)
            return try world.command(session, 1, "auth join", ["entity": guest])
        }
        world.nowMilliseconds += 3_599_000
        #expect(try join().errno == 0)
        world.nowMilliseconds += 2000
        let late = try join()
        #expect(late.errno == ETIMEDOUT && late.message.contains("`nacre auth invite`"), "\(late.message)")
    }
}
