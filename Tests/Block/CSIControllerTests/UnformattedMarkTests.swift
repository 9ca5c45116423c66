import CSIVolumes
import CSIWire
import GRPC
import RBD
import Testing
import Wire

/// Which volumes may be formatted.
@Suite struct UnformattedMarkTests {
    private let bench: ControllerBench
    private let node: ClusterVolumes
    private let id: VolumeID

    init() async throws {
        bench = try await ControllerBench()
        node = ClusterVolumes(bench.cluster)
        id = try VolumeID(existing: await bench.create("a"))
        try await bench.attach("\(id)")
    }

    private func isMarked(_ name: Name = "a") async throws -> Bool {
        try await bench.images.info(name).header.unformatted != nil
    }

    /// Does what a session does before its first write.
    private func claim(as attachment: UInt64) async {
        let owner = ImageOwner(client: 7, name: "gateway", seat: Seat.attachment(attachment))
        let claimant = Claimant(owner, attachment: attachment, now: 1, hasEnded: { _ in false })
        let end = await TakeoverShell(bench.images.store).takeOver(
            id.identity.id, Takeover(claimant, cookie: 7, peers: []), isWanted: { true })
        #expect(end == .taken)
    }

    @Test func onlyTheFormatterKeepsTheMark() async throws {
        #expect(try await node.beginFormatting(id, as: 1))
        await claim(as: 1)
        #expect(try await isMarked())
        try await bench.detach("\(id)")
        #expect(await bench.code { try await node.markUsed(id, as: 1) } == .failedPrecondition)
        #expect(try await node.attached(id, as: 1) == nil)
        await claim(as: try await bench.attach("\(id)"))
        #expect(try await !node.beginFormatting(id, as: 2))
    }

    @Test func copyOfAMirrorHasNoMark() async throws {
        let info = try await bench.images.info("a")
        try await bench.images.store.changeHeader(of: info, info.header.stepsToDropAttachments)
        #expect(try await !isMarked())
    }

    @Test func sharedImageIsNotFormatted() async throws {
        try await bench.images.setFeatures([.exclusiveLock], false, of: "a")
        #expect(try await !node.beginFormatting(id, as: 1))
    }

    @Test func snapshotsRecordTheMark() async throws {
        let empty = try await bench.snapshot("\(id)", "empty")
        try await node.markUsed(id, as: 1)
        let used = try await bench.snapshot("\(id)", "used")
        for (name, snapshot, expected) in [("empty", empty, true), ("used", used, false)] {
            try await bench.create(name, from: .snapshot(id: snapshot))
            #expect(try await isMarked(Name(name)) == expected)
            try await bench.images.rollBack("a", to: Name(name))
            #expect(try await isMarked() == expected)
        }
    }

    @Test func imageThatAnyoneMayWriteHasNoMark() async throws {
        try await bench.snapshot("\(id)")
        try await bench.detach("\(id)")
        try await bench.images.requireAttachments(false, of: "a")
        #expect(try await !isMarked())
        try await bench.images.rollBack("a", to: "s")
        #expect(try await !isMarked())
        try await bench.images.clone("s", of: "a", to: "plain", in: bench.images)
        #expect(try await !isMarked("plain"))
    }
}
