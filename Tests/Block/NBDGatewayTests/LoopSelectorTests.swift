import NBDGateway
import Testing

/// The choice of a gateway's event loop for a new image.
struct LoopChoiceTests {
    @Test func oneLoopServesUntilItIsBusy() {
        var choice = LoopSelector(atMost: 4)
        #expect((0..<3).map { _ in choice.open() } == [0, 0, 0])
        choice.measured(0, busy: LoopSelector.fullLoadPercent - 1)
        #expect(choice.open() == 0)
        choice.measured(0, busy: LoopSelector.fullLoadPercent)
        #expect([choice.open(), choice.open()] == [1, 1])
        choice.measured(0, busy: 5)
        #expect(choice.open() == 0, "it has room again")
        #expect(choice.count == 2)
    }

    /// After a restart all images are opened before any of them is used.
    @Test func manyImagesAreSpreadBeforeAnythingIsMeasured() {
        var choice = LoopSelector(atMost: 3)
        let each = LoopSelector.fullLoadPercent / LoopSelector.minLoadPerImage
        let numbers = (0..<3 * each + 6).map { _ in choice.open() }
        #expect(numbers == (0..<3).flatMap { Array(repeating: $0, count: each) } + [0, 1, 2, 0, 1, 2])
    }

    @Test func loopCountIsLimited() {
        for most in [0, 1] {
            var choice = LoopSelector(atMost: most)
            choice.measured(0, busy: 100)
            #expect((0..<20).allSatisfy { _ in choice.open() == 0 })
        }
        var choice = LoopSelector(atMost: 2)
        choice.measured(0, busy: 99)
        #expect(choice.open() == 1)
        choice.measured(1, busy: 80)
        #expect(choice.open() == 1, "the less busy one")
    }

    @Test func closingImageFreesCapacity() {
        var choice = LoopSelector(atMost: 4)
        let each = LoopSelector.fullLoadPercent / LoopSelector.minLoadPerImage
        for _ in 0..<each { _ = choice.open() }
        #expect(choice.open() == 1)
        choice.close(0)
        #expect(choice.open() == 0)
        #expect(choice.open() == 1)
        // The second loop has no connection to the cluster, so the image is on the first.
        choice.move(from: 1, to: 0)
        choice.close(0)
        #expect(choice.open() == 1)
    }
}
