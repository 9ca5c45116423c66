import ClusterMap
import Monitor
import Protocol
import Testing
import Wire

/// How a Ceph client proves that it owns a global id.
@Suite struct CephLoginTicketTests {
    private func prepared(_ level: FormatLevel = .newest) throws -> World {
        let world = try World { $0.flags.level = level }
        #expect(try world.command(world.open(.client), 1, "auth prepare").errno == 0)
        return world
    }

    private func tickets(_ world: World) -> CephLoginTickets {
        CephLoginTickets(monitor: World.identity.name, world.map, world.core.records)
    }

    @Test func ticketIsBoundToEntityAndGlobalID() throws {
        let tickets = self.tickets(try prepared())
        let ticket = tickets.ticket(for: "client.vms", number: 4001)
        #expect(tickets.isOwner("client.vms", of: 4001, showing: ticket))
        #expect(!tickets.isOwner("client.other", of: 4001, showing: ticket))
        #expect(!tickets.isOwner("client.vms", of: 4002, showing: ticket))
        let renumbered = Bytes.encoding { w in
            w.writeU64(4002)
            w.writeRaw(ticket[8..<ticket.count])
        }
        #expect(!tickets.isOwner("client.vms", of: 4002, showing: renumbered))
        #expect(!tickets.isOwner("client.vms", of: 4001, showing: ticket[0..<8]))
    }

    @Test func ticketIsValidUntilBothKeysRotate() throws {
        let world = try prepared(), client = world.open(.client)
        let ticket = tickets(world).ticket(for: "client.vms", number: 4001)
        world.holdUp(7_200_000)
        try world.command(client, 2, "auth rotate", ["entity": "mon.a"])
        #expect(tickets(world).isOwner("client.vms", of: 4001, showing: ticket))
        try world.command(client, 3, "auth rotate", ["entity": "client.admin"])
        #expect(!tickets(world).isOwner("client.vms", of: 4001, showing: ticket))
    }

    /// A client that authenticated with an earlier release keeps its id through the upgrade.
    @Test func belowLevel3NoTicketIsNeeded() throws {
        let world = try prepared(FormatLevel(rawValue: 2))
        #expect(tickets(world).isOwner("client.vms", of: 4001, showing: .empty))
    }
}
