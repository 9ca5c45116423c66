import ClusterMap
import OSD
import Protocol
import Testing
import Wire

/// Clients at addresses that are blocklisted.
@Suite struct AddressFenceTests {
    private let pool = History.pool(1)
    private let session = SessionID(2000)
    private let node = NumericAddress(v4: 0x0a00_0909)

    /// Has the OSD serve one write from a peer at `node`.
    private func serve(_ osd: LoneOSD, as peer: PeerName = .client("x")) throws -> History {
        var history = try History(pools: [pool])
        history.start()
        osd.apply(history)
        osd.open(session, by: peer, at: node)
        write(osd, history)
        #expect(osd.acknowledged == 1)
        return history
    }

    private func write(_ osd: LoneOSD, _ history: History) {
        osd.ask([.writeFull(data: Bytes("x"))], of: 1, in: pool, under: history.newest, from: session)
        osd.settle()
    }

    @Test func blocklistedSessionIsRefusedUntilEntryIsRemoved() throws {
        let osd = try LoneOSD(Disk())
        var history = try serve(osd)
        let network = try #require(BlockedAddress(node, prefix: 24))
        history.next { $0.blockedAddresses = [network: 100] }
        osd.apply(history)
        write(osd, history)
        #expect(osd.acknowledged == 1 && osd.failures == [Errno.blocklisted])
        history.next { $0.blockedAddresses = [:] }
        osd.apply(history)
        write(osd, history)
        #expect(osd.acknowledged == 2)
    }

    /// Its requests may still wait, and its watches remain.
    @Test func disconnectedClientIsBlocklistedToo() throws {
        let osd = try LoneOSD(Disk())
        var history = try serve(osd)
        osd.leave(session)
        history.next { $0.blockedAddresses = [BlockedAddress(node): 100] }
        osd.apply(history)
        #expect(osd.isClientBlocklisted)
    }

    @Test func clientsAtOtherAddressesAreServed() throws {
        let osd = try LoneOSD(Disk())
        var history = try serve(osd)
        history.next { $0.blockedAddresses = [BlockedAddress(NumericAddress(v4: 0x0a00_0908)): 100] }
        osd.apply(history)
        write(osd, history)
        #expect(osd.acknowledged == 2 && osd.failures.isEmpty)
    }

    @Test func anotherOSDIsNeverFenced() throws {
        let osd = try LoneOSD(Disk())
        var history = try serve(osd, as: .osd(OSDID(1), incarnation: 1))
        history.next { $0.blockedAddresses = [BlockedAddress(node): 100] }
        osd.apply(history)
        #expect(!osd.isClientBlocklisted)
    }
}
