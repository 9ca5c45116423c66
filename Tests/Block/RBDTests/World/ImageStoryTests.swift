import ClientTestSupport
import Conditions
import Testing

/// Images under concurrent I/O, commands and faults.
@Suite struct ImageStoryTests {
    private let rare = [
        "two brought a block of a parent", "an owner was displaced in the middle of a write",
        "an image was flattened beside writes", "an image was opened while it got another name",
        "a snapshot was made while its owner was gone", "a write of one that was shut out came too late",
        "a client did not get its image back", "a command died", "a rollback was completed by another command",
        "a snapshot was refused", "an image was moved beside writes", "a client went on in an image that was moved",
    ]

    @Test(.whenOptimised) func imagesAgreeWithTheirHistories() {
        var counts: [String: Int] = [:]
        for seed in testSeeds(8) {
            let story = ImageStory(seed: seed)
            story.simulate(milliseconds: 300_000)
            #expect(story.world.failure == nil, "seed \(seed)")
            counts.merge(story.world.counts) { $0 + $1 }
        }
        for event in rare where testSeeds(2).count > 1 { #expect(counts[event, default: 0] > 0, "never: \(event)") }
    }

    /// Without takeovers, late writes overwrite newer ones. The checks must detect this.
    @Test(.whenOptimised) func writesWithoutTakeoverAreDetected() {
        let isFound = (UInt64(1)...100).contains { seed in
            let story = ImageStory(seed: seed, asks: false)
            story.simulate(milliseconds: 300_000)
            return story.world.failure != nil
        }
        #expect(isFound)
    }

    @Test func sameSeedGivesSameDigest() {
        let digests = (0..<2).map { _ in
            let story = ImageStory(seed: 5)
            story.simulate(milliseconds: 60_000)
            return story.world.time.digest
        }
        #expect(digests[0] == digests[1])
    }
}
