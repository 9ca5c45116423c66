import Monitor
import Protocol
import Testing
import Wire

/// Ticket renewal with many clients.
@Suite struct TicketPaceTests {
    @Test func ticketsAreRenewedInBatches() throws {
        let world = try World()
        let osd = try world.threeUp()[0]
        world.receive(osd.statistics(world.map), from: osd.session)
        let administrator = world.open(.client)
        #expect(try world.command(administrator, 1, "auth prepare").errno == 0)
        let clients = (0..<600).map { world.open(.client, incarnation: UInt64(1000 + $0)) }
        for client in clients + [osd.session] { world.receive(.wantTickets, from: client) }
        func granted() -> [SessionID] {
            defer { world.clear() }
            return world.sent.compactMap { if case .tickets = $0.message { $0.session } else { nil } }
        }
        _ = granted()
        // Each peer learns that keys are now required. The daemons that verify tickets come first.
        #expect(try world.command(administrator, 2, "auth require").errno == 0)
        let first = granted()
        #expect(first.count == MonitorBounds.ticketsPerTick && first[0] == osd.session)
        world.advance(100)
        let second = granted()
        #expect(second.count == MonitorBounds.ticketsPerTick)
        world.advance(100)
        let all = first + second + granted()
        #expect(all.count == 601 && Set(all) == Set(clients + [osd.session]))
        world.advance(100)
        #expect(granted().isEmpty)
    }
}
