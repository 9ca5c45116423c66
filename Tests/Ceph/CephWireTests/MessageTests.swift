import CephWire
import Storage
import Testing
import Wire

/// Decoding of client requests.
@Suite struct MessageTests {
    static var request: CephObjectRequest {
        var request = CephObjectRequest(
            tid: 12, group: PGID(pool: PoolID(3), seed: 7), epoch: Epoch(99), name: Bytes("rbd_data.1"),
            [
                CephOperation(.setAllocationHint, flags: CephOperation.mayFail, (4 << 20, 4 << 20, 0, 0)),
                CephOperation(.write, (512, 4, 0, 0), input: Bytes("data")),
                CephOperation(.setAttribute, (3 | 2 << 32, 0, 0, 0), input: Bytes("keyva")),
            ], flags: .write)
        (request.attempt, request.namespace) = (2, Bytes("space"))
        (request.sequence, request.snaps) = (SnapID(5), [SnapID(5), SnapID(2)])
        return request
    }

    @Test func requestRoundTrips() throws {
        let back = try CephObjectRequest(Self.request.message)
        #expect(back.tid == 12 && back.attempt == 2 && back.group == PGID(pool: PoolID(3), seed: 7))
        #expect(back.epoch == Epoch(99) && back.flags == .write && back.snap == .head)
        #expect(back.name == Bytes("rbd_data.1") && back.namespace == Bytes("space") && back.locator.isEmpty)
        #expect(back.sequence == SnapID(5) && back.snaps == [SnapID(5), SnapID(2)])
        #expect(back.operations.map(\.code) == [0x2223, 0x2201, 0x2301])
        #expect(back.operations.map { String($0.input) } == ["", "data", "keyva"])
        #expect(back.operations[1].offset == 512 && back.operations[1].length == 4)
        #expect(back.operations[2].nameCount == 3 && back.operations[2].valueCount == 2)
    }

    @Test func watchArgumentsAreDecoded() {
        // Cookie, version, action, generation and timeout, without padding.
        let watch = CephOperation(.watch, (0x1234, 0, 7 | 0xaabb_ccdd << 8 | 0x33_2211 << 40, 0x44))
        #expect(watch.cookie == 0x1234 && watch.watchAction == 7 && watch.watchSeconds == 0x4433_2211)
    }

    @Test func addressesAreDecodedAndPrinted() throws {
        for (text, shown) in [("10.0.0.5", "10.0.0.5:7/9"), ("fd00::1", "[fd00::1]:7/9")] {
            let host = try #require(CephAddress.Host(text))
            let address = CephAddress(.any, host, port: 7, nonce: 9)
            var reader = ByteReader(.encoding { address.encode(into: &$0) })
            #expect(try CephAddress(from: &reader) == address)
            #expect(reader.remaining == 0 && "\(address)" == shown)
        }
        #expect(CephAddress("10.0.0.5/9")?.description == "10.0.0.5:0/9" && CephAddress("10.0.0.5") == nil)
    }

    @Test func addressesMapToInstanceNumbers() throws {
        let own = CephAddress(.any, try #require(CephAddress.Host("10.0.0.5")), port: 0, nonce: 3041)
        #expect(CephInstance.number(of: own) == 0x0a00_0005_0000_0be1)
        #expect(
            CephInstance.number(of: CephInstance.address(ofNativeClient: 0x1122_3344_5566_7788))
                == 0x1122_3344_5566_7788)
        #expect(CephInstance.number(of: .blank) == nil)
    }
}
