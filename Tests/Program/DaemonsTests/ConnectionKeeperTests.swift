import CommandSupport
import Commands
import Daemons
import Dispatch
import Glibc
import NBD
import Testing
import Wire

@Suite struct ConnectionKeeperTests {
    /// Gives a keeper more than fits into one message, with the server's end of a connection. Returns when the client has
    /// seen the end of that connection.
    private func withKeeper(_ body: (HandoverLink, HandoverLink.Parcel) throws -> Void) async throws {
        let (link, theirs) = try #require(HandoverLink.makePair())
        var ends: [CInt] = [0, 0]
        try #require(socketpair(AF_UNIX, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends) == 0)
        defer { close(ends[0]) }
        DispatchQueue.global().async { ConnectionKeeper.keep(for: theirs) }
        let parcel = HandoverLink.Parcel(
            bytes: ByteChain(Bytes((0..<100_000).map { UInt8($0 % 251) })),
            descriptors: Array(repeating: ends[1], count: DescriptorPassing.limit + 1))
        #expect(await runBlocking { link.send(parcel) })
        close(ends[1])
        var client = pollfd(fd: ends[0], events: Int16(POLLIN), revents: 0)
        #expect(poll(&client, 1, 0) == 0)
        try body(link, parcel)
        link.close()
        #expect(poll(&client, 1, 60_000) == 1)
    }

    @Test func parcelIsGivenAwayOnce() async throws {
        try await withKeeper { link, sent in
            #expect(link.send(.request))
            let taken = try #require(link.receiveParcel())
            #expect(taken.bytes == sent.bytes && taken.descriptors.count == sent.descriptors.count)
            taken.closeDescriptors()
            _ = link.send(.request)
            #expect(link.receiveParcel() == nil)
        }
    }

    @Test func connectionsCloseWithTheLink() async throws { try await withKeeper { _, _ in } }

    @Test func newerStateIsRefused() {
        let error = #expect(throws: CommandError.self) { try ConnectionKeeper.run(version: HandedState.version + 1) }
        #expect(error?.errno == EPROTONOSUPPORT)
    }
}
