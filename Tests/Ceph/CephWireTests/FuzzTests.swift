import CephWire
import Conditions
import Storage
import Testing
import Wire

/// Any input is either decoded or rejected. Set `NACRE_SEED` to repeat a run.
@Suite struct FuzzTests {
    @Test func damagedRequestsAreReadOrRefused() throws {
        var random = Seeded("damagedRequestsAreReadOrRefused")
        let original = MessageTests.request.message
        let kinds: [CephMessage.Kind] = [.subscribe, .getVersion, .getSpace, .poolChange, .command, .getPoolStatistics]
        var accepted = 0
        for _ in 0..<Seeded.rounds(50) * 100 {
            var message = original
            message.front = Bytes(random.mutated(original.front.array))
            if let read = try? CephObjectRequest(message) {
                accepted += 1
                #expect(read.operations.count <= CephLimits.maxOperations)
            }
            for kind in kinds {
                message.kind = kind.rawValue
                _ = try? CephMonitorRequest(message)
            }
        }
        #expect(accepted > 100)
    }

    /// A wrong checksum ends the parsing early, so half of the frames get a correct preamble with any lengths.
    @Test func damagedFramesAreReadOrRefused() throws {
        var random = Seeded("damagedFramesAreReadOrRefused")
        var writer = ByteWriter(ofPayload: 256)
        for number: UInt64 in 1...2 { MessageTests.request.message.encode(number, into: &writer) }
        let original = writer.finishPayload().joined.array
        var outcomes: Set<Int?> = []
        for _ in 0..<Seeded.rounds(50) * 40 {
            var bytes = random.mutated(original)
            if random.oneIn(2) {
                let lengths = (0..<random.pick([1, 2, 3, 4])).map { _ in random.pick([0, 0, 1, 41, 5000, 0xffff_ffff]) }
                bytes = CephPreamble.encode(.message, lengths).array + original.dropFirst(CephPreamble.byteCount)
            }
            let frames = try? FrameTests.frames(of: Bytes(bytes), piece: random.pick([1, 31, 4096]))
            for message in (frames ?? []).compactMap({ try? CephMessage($0) }) {
                #expect(message.front.count + message.data.count < bytes.count)
            }
            outcomes.insert(frames?.count)
        }
        #expect(outcomes.isSuperset(of: [nil, 0, 1]))
    }
}
