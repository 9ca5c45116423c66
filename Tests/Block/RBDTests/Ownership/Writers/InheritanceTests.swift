import ClientTestSupport
import Protocol
import RBD
import Testing
import Wire

/// What a session inherits when its gateway hands over.
@Suite struct InheritanceTests {
    enum Between: CaseIterable {
        case nothing, snapshot, takeover, takeoverAndLeave, blocklisting, rollback, removedLock
    }

    private static func write(_ disk: WorldDisk) async -> Bool {
        await withCheckedContinuation { continuation in
            disk.begin({ $0.write(offset: 8, data: Bytes([7]), reply: $1) }) {
                continuation.resume(returning: $0 == .done)
            }
        }
    }

    private static func open(for seat: String, in story: WriterStory) async throws -> WorldDisk {
        try await WorldDisk.open("x", in: WorldHost(seat, in: story.world), for: seat)
    }

    @Test(arguments: Between.allCases) func ownerStaysOnlyIfNothingDisplacesIt(_ between: Between) {
        let failure = WriterStory(seed: 1).run { story in
            try await story.images().createSnapshot("s", of: "x")
            let old = try await Self.open(for: "A", in: story)
            #expect(await Self.write(old))
            let handed = try #require(HandedSession(of: old.image))
            await old.close(closedCleanly: false)
            switch between {
            case .nothing: break
            case .snapshot: try await story.backUp()
            case .takeover, .takeoverAndLeave:
                let other = try await Self.open(for: "B", in: story)
                #expect(await Self.write(other))
                if between == .takeoverAndLeave { await other.close() }
            case .blocklisting: story.world.blocklist(old.cookie)
            case .rollback: try await story.images().rollBack("x", to: "s")
            case .removedLock:
                let lock = try #require(try await story.images().locks(of: "x").first)
                try await story.images().removeLock(Name("\(lock.id)"), of: old.cookie, on: "x")
            }
            let next = try await Self.open(for: "A", in: story)
            await next.succeed(handed)
            let inherits = between == .nothing || between == .snapshot
            let owner = try await story.images().info("x").header.owner
            #expect((owner?.client == next.cookie) == inherits)
            #expect(await Self.write(next) == inherits)
            #expect(await (next.content() == nil) == (between == .rollback))
        }
        #expect(failure == nil)
    }

    @Test func ownershipIsInheritedOnce() {
        let failure = WriterStory(seed: 1).run { story in
            let old = try await Self.open(for: "A", in: story)
            #expect(await Self.write(old))
            let handed = try #require(HandedSession(of: old.image))
            // The predecessor could not close the image.
            story.world.end(old.host)
            for isFirst in [true, false] {
                let next = try await Self.open(for: "A", in: story)
                await next.succeed(handed)
                #expect(await Self.write(next) == isFirst)
            }
            #expect(story.world.blocklist.contains(old.cookie))
        }
        #expect(failure == nil)
    }
}
