import RBD
import Testing
import Wire

/// What gateways of release 0.11 store, answer and hand over.
@Suite struct PinnedOwnershipTests {
    private func bytes(_ fields: [UInt8]...) -> Bytes { Bytes(fields.flatMap { $0 }) }
    private func u32(_ value: UInt8) -> [UInt8] { [value, 0, 0, 0] }
    private func u64(_ value: UInt8) -> [UInt8] { u32(value) + u32(0) }

    @Test func openHandleIsPinned() throws {
        var record = OpenHandleRecord(client: 2, mayHaveWritten: false, peers: ["a"], attachment: 3)
        record.mayReopen = true
        let pinned = bytes(u64(2), [0], u32(1), [0x61], u32(0), u64(3), [1])
        #expect(try OpenHandleRecord(decoding: pinned) == record && record.encoded == pinned)
    }

    @Test func activePathsArePinned() throws {
        var paths = ActivePaths()
        (paths[2], paths.areKnownToReaders) = (3, true)
        let pinned = bytes([1, 1], u32(21), u32(1), u64(2), u64(3), [1])
        #expect(try ActivePaths(decoding: pinned) == paths && paths.encoded == pinned)
        #expect(ImageNaming.activePaths == Bytes("nacre_active_paths"))
    }

    @Test func requestsAboutClientsArePinned() throws {
        let requests: [ClientRequest] = [.list, .dropDead, .drop("a")]
        #expect(requests.map { String($0.payload) } == ["list clients", "drop dead clients", "drop client a"])
        let served = ServedClients([.init(name: "a", tracksSize: true)], snapshot: SnapID(2))
        let pinned = bytes([1, 1], u32(19), u32(1), u32(1), [0x61, 1], u64(2), [0])
        #expect(try ServedClients(decoding: pinned) == served && served.encoded == pinned)
    }

    @Test func handedSessionIsPinned() throws {
        let standings: [[UInt8]] = [[0], [1] + u64(5), [3]]
        for standing in standings {
            let pinned = bytes(u64(2), [1], u64(3), [1], u64(4), standing)
            var reader = ByteReader(pinned)
            let session = try HandedSession(from: &reader)
            #expect(Bytes.encoding { session.encode(into: &$0) } == pinned)
        }
    }
}
