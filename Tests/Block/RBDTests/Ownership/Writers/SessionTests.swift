import Protocol
import RBD
import Testing
import Wire

/// Single sessions of an image. The simulation has their gateways and clients.
@Suite struct SessionTests {
    /// An NVMe host that uses all its paths.
    private struct LiveHost: PathHost {
        let isConnected = true

        func confirm() async -> Bool { true }
    }

    private static func perform(
        _ disk: WorldDisk, _ operations: [(Image<WorldDisk, WorldDisk.Reply>, WorldDisk.Reply) -> Void]
    ) async -> [ImageOutcome?] {
        var outcomes = [ImageOutcome?](repeating: nil, count: operations.count)
        for (index, operation) in operations.enumerated() { disk.begin(operation) { outcomes[index] = $0 } }
        while disk.outstanding > 0 { await disk.world.time.pause(10) }
        return outcomes
    }

    private static func write(_ disk: WorldDisk, at offsets: [UInt64] = [8]) async -> [ImageOutcome?] {
        await perform(disk, offsets.map { offset in { $0.write(offset: offset, data: Bytes([7]), reply: $1) } })
    }

    /// The gateway of `nacre up --setup` has other addresses than that of the service.
    @Test func endedGatewayOnTheSameMachineLocksNobodyOut() {
        let failure = WriterStory(seed: 1).run { story in
            for address in ["10809", "another socket", "10809"] {
                let seat = Seat.gateway(host: "one", boot: "boot", addresses: [address])
                let disk = try await WorldDisk.open("x", in: WorldHost("one", in: story.world), for: seat)
                #expect(await Self.write(disk) == [.done], "\(address)")
                story.world.end(disk.host)
            }
        }
        #expect(failure == nil)
    }

    @Test func sessionReopensAfterABackupHasBlocklistedIt() {
        let failure = WriterStory(seed: 1).run { story in
            var user = ImageUser(seat: "A")
            user.reopens = true
            let disk = try await WorldDisk.open("x", in: WorldHost("one", in: story.world), as: user)
            #expect(await Self.write(disk) == [.done])
            story.world.cut(disk.host, for: 40_000)
            let write = story.world.time.begin { #expect(await Self.write(disk) == [.done]) }
            try await story.backUp()
            await write.value
            #expect(story.world.counts["an image was reopened"] == 1)
        }
        #expect(failure == nil)
    }

    @Test func fencedPathIsRefusedByEveryPG() {
        let objects: UInt64 = 8
        let failure = WriterStory(seed: 1).run(size: objects << 12) { story in
            let world = story.world
            world.delaysBlocklists = true
            var user = ImageUser()
            (user.attachment, user.pathHost) = (
                try await story.images().addAttachment(for: "nqn.a", to: "x").number, LiveHost()
            )
            let old = try await WorldDisk.open("x", in: WorldHost("one", in: world), as: user)
            let new = try await WorldDisk.open("x", in: WorldHost("two", in: world), as: user)
            #expect(await Self.write(old) == [.done])
            world.cut(old.host, for: 20_000)
            let late = world.time.begin {
                let outcomes = await Self.write(old, at: (0..<objects).map { $0 << 12 })
                #expect(!outcomes.contains(.done))
            }
            await world.time.pause(8000)
            #expect(await Self.write(new) == [.done])
            await late.value
            #expect(world.counts["a write of one that was shut out came too late"] == Int(objects))
        }
        #expect(failure == nil)
    }

    @Test func pinnedNameStandsForNoOtherImage() {
        let failure = WriterStory(seed: 1).run { story in
            let images = story.images(), pinned = images.pinned(to: try await images.info("x"))
            try await images.rename("x", to: "y")
            try await images.create("x", size: ByteCount(8192))
            let error = await #expect(throws: RBDError.self) { try await pinned.remove("x") }
            #expect(error?.errno == Errno.busy)
            #expect(try await pinned.list() == ["x", "y"])
        }
        #expect(failure == nil)
    }

    @Test func readWaitsBehindTheFirstWrite() {
        let failure = WriterStory(seed: 1).run { story in
            let disk = try await WorldDisk.open("x", in: WorldHost("one", in: story.world), for: "A")
            let outcomes = await Self.perform(
                disk,
                [{ $0.write(offset: 8, data: Bytes([7]), reply: $1) }, { $0.read(offset: 8, length: 1, reply: $1) }])
            #expect(outcomes == [.done, .data(Bytes([7]))])
        }
        #expect(failure == nil)
    }

    @Test func manuallyBlocklistedSessionDoesNotReopen() {
        let failure = WriterStory(seed: 1).run { story in
            var user = ImageUser(seat: "A")
            user.reopens = true
            let disk = try await WorldDisk.open("x", in: WorldHost("one", in: story.world), as: user)
            #expect(await Self.perform(disk, [{ $0.write(offset: 8, data: Bytes([7]), reply: $1) }]) == [.done])
            story.world.cut(disk.host, for: 40_000)
            story.world.blocklist(disk.cookie)
            try await story.backUp()
            let outcomes = await Self.perform(disk, [{ $0.write(offset: 8, data: Bytes([8]), reply: $1) }])
            #expect(outcomes == [.failed(errno: Errno.blocklisted)])
        }
        #expect(failure == nil)
    }

    @Test func discardsSkipObjectsThatDoNotExist() {
        let objects: UInt64 = 8192
        let failure = WriterStory(seed: 1).run(size: objects << 12) { story in
            nonisolated(unsafe) var removals = 0
            story.world.onChange = { _, steps in removals += steps == [.remove] ? 1 : 0 }
            let disk = try await WorldDisk.open("x", in: WorldHost("one", in: story.world), for: "A")
            // The first object is in the listing, and the second is written after it.
            for object in [objects - 1, objects - 2] {
                let outcomes = await Self.perform(
                    disk,
                    [
                        { $0.write(offset: object << 12, data: Bytes([7]), reply: $1) },
                        { $0.discard(offset: 0, length: objects << 12, reply: $1) },
                        { $0.read(offset: object << 12, length: 1, reply: $1) },
                    ])
                #expect(outcomes == [.done, .done, .zeroes])
            }
            #expect(removals < objects / 4)
        }
        #expect(failure == nil)
    }
}
