/// Chooses the event loop on which a gateway opens an image. It fills one loop after the other, because a busier loop
/// batches more work and so is more efficient. No I/O.
package struct LoopSelector {
    /// The load, in per cent of a loop's time, at which new images go to another loop.
    package static let fullLoadPercent = 70
    /// The minimum load that each image counts as. A starting gateway opens all images before any of them is used.
    package static let minLoadPerImage = 10

    private struct Loop {
        var busy = 0
        var images = 0
        var load: Int { max(busy, images * LoopSelector.minLoadPerImage) }
    }

    private var loops = [Loop()]
    private let maxLoops: Int

    /// One loop at first, and at most `maxLoops` later.
    package init(atMost maxLoops: Int) { self.maxLoops = max(1, maxLoops) }

    /// The number of started loops.
    package var count: Int { loops.count }

    /// The number of the loop for another image. If it equals the previous `count`, a new loop must be started.
    package mutating func open() -> Int {
        if let free = loops.firstIndex(where: { $0.load < Self.fullLoadPercent }) { return addImage(free) }
        guard loops.count == maxLoops else {
            loops.append(Loop())
            return addImage(loops.count - 1)
        }
        return addImage(loops.indices.min { loops[$0].load < loops[$1].load } ?? 0)
    }

    /// Moves an image to another loop, because the chosen one cannot be used now.
    package mutating func move(from number: Int, to other: Int) {
        close(number)
        _ = addImage(other)
    }

    /// An image of this loop was closed.
    package mutating func close(_ number: Int) { loops[number].images -= 1 }

    /// Records the percentage of the last seconds that a loop was busy.
    package mutating func measured(_ number: Int, busy: Int) { loops[number].busy = busy }

    private mutating func addImage(_ number: Int) -> Int {
        loops[number].images += 1
        return number
    }
}
