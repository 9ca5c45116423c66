import Conditions
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

/// Compares the fast path for overwrites, available from format level 5, with the general path.
@Suite struct FlatWriteTests {
    private typealias Setup = PGSnapshotTests.Setup

    private func group(at level: FormatLevel) -> Setup {
        let setup = Setup()
        for host in setup.script.cluster.hosts { host.flags.level = level }
        return setup
    }

    private func blocks(_ count: Int, at first: Int, of byte: UInt8) -> ObjectOperation {
        .write(offset: UInt64(first * 4096), data: Bytes(repeating: byte, count: count * 4096))
    }

    private func flatWrites(_ setup: Setup) -> Int { setup.script.cluster.branches[.flatWrite, default: 0] }

    @Test func bothPathsStoreAndAnswerTheSame() throws {
        var random = Seeded(#function)
        let (general, flat) = (group(at: FormatLevel(rawValue: 4)), group(at: FormatLevel(rawValue: 5)))
        var contexts = [SnapContext.none]
        for step in 0..<400 {
            let object = flat.script.objects[Int.random(in: 0..<2, using: &random)]
            let (first, count) = (Int.random(in: 0..<12, using: &random), Int.random(in: 1...3, using: &random))
            var operation = blocks(count, at: first, of: UInt8(step % 251))
            switch Int.random(in: 0..<40, using: &random) {
            case 0, 1:
                for setup in [general, flat] { _ = setup.makeSnapshot() }
                contexts.append(flat.context)
            case 2: flat.live.randomElement(using: &random).map { snap in [general, flat].forEach { $0.remove(snap) } }
            case 3: operation = .remove
            case 4: operation = .truncate(size: UInt64(first * 4000))
            case 5: operation = .setAttribute(name: "a", value: Bytes("\(step)"))
            case 6: operation = .write(offset: UInt64(first * 4000), data: Bytes("short"))
            default: break
            }
            // Some writers do not know the newest snapshots.
            let context = step % 7 == 0 ? contexts.randomElement(using: &random) : nil
            let replies = [general, flat].map { $0.run([operation], on: object, context) }
            try #require(replies[0]?.outcome == replies[1]?.outcome && replies[0]?.version == replies[1]?.version)
            try #require(replies[0]?.outputs == replies[1]?.outputs)
            for osd in 0..<3 as Range<Int32> {
                let (one, other) = (general.script.host(osd).store.durable, flat.script.host(osd).store.durable)
                try #require(one.objects == other.objects && one.pgs == other.pgs, "step \(step), osd.\(osd)")
            }
            try #require(general.script.primary.statistics == flat.script.primary.statistics, "step \(step)")
        }
        #expect(flatWrites(general) == 0 && flatWrites(flat) > 100)
    }

    @Test func writeIsAckedAfterAllMembersCommitAndIsAppliedOnce() {
        let setup = group(at: FormatLevel(rawValue: 5)), script = setup.script
        setup.run([blocks(2, at: 0, of: 1)])
        script.held = [[0, 2]]
        let request = script.request([blocks(1, at: 0, of: 2)])
        script.send(request)
        script.drain()
        #expect(flatWrites(setup) == 1 && script.replies[request.id.number] == nil)
        script.held = []
        script.reset(0, 2)
        script.drain()
        #expect(script.replies[request.id.number]?.outcome == .done(errno: 0))
        setup.run([blocks(1, at: 0, of: 3)])
        script.send(request)
        script.drain()
        for osd in 0..<3 as Range<Int32> { #expect(script.read(osd)?.utf8.first == 3) }
    }

    @Test func replicaServesOtherBlocksDuringAnUnconfirmedWrite() {
        let setup = group(at: FormatLevel(rawValue: 5)), script = setup.script
        func errno(ofBlock block: UInt64) -> OperationReply.Outcome? {
            var request = script.request([.read(offset: block * 4096, length: 4096)])
            request.isForReplica = true
            script.host(1).receive(request, from: SessionID(1))
            script.drain()
            return script.replies[request.id.number]?.outcome
        }
        setup.run([blocks(2, at: 0, of: 1)])
        _ = errno(ofBlock: 0)
        script.slowDisks = [2]
        setup.run([blocks(1, at: 1, of: 2)])
        #expect(errno(ofBlock: 1) == .done(errno: Errno.tryAgain) && errno(ofBlock: 0) == .done(errno: 0))
    }
}
