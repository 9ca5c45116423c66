import ClientTestSupport
import Conditions
import Testing

/// A mirror under writes, failovers and faults.
@Suite struct MirrorStoryTests {
    private let rare = [
        "demoted", "promoted in order", "promoted by force", "resynced after a split", "a writer was fenced",
        "a service was hit during a copy", "a command died", "a copy was compared", "a vote was unanswered",
    ]

    @Test(.whenOptimised) func copiesEqualTheirSnapshotsAndOneSiteWrites() {
        var counts: [String: Int] = [:]
        for seed in testSeeds(6) {
            let story = MirrorStory(seed: seed)
            story.simulate(milliseconds: 900_000)
            #expect(story.world.failure == nil, "seed \(seed)")
            for world in story.sites.worlds { counts.merge(world.counts) { $0 + $1 } }
        }
        for event in rare where testSeeds(2).count > 1 { #expect(counts[event, default: 0] > 0, "never: \(event)") }
    }

    /// If voters forget their fences, both sites accept writes. The checks must detect this.
    @Test(.whenOptimised) func writesWithoutFencesAreDetected() {
        let isFound = (UInt64(1)...30).contains { seed in
            let story = MirrorStory(seed: seed)
            story.sites.forgetsFences = true
            story.simulate(milliseconds: 900_000)
            return story.world.failure?.contains("two writers") == true
        }
        #expect(isFound)
    }

    @Test func sameSeedGivesSameDigest() {
        let digests = (0..<2).map { _ in
            let story = MirrorStory(seed: 3)
            story.simulate(milliseconds: 30_000)
            #expect(story.world.failure == nil)
            return story.time.digest
        }
        #expect(digests[0] == digests[1])
    }
}
