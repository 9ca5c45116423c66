/// Decides on which event loop of a gateway an image is opened. It fills one loop after the other, because a loop does more
/// of its work at once, and so at less cost, the busier it is. No I/O.
package struct LoopChoice {
    /// The load of a loop in per cent of its time, from which on images are opened on another one.
    package static let full = 70
    /// What every image counts at least. When a gateway starts, it opens all images before any of them is used.
    package static let leastLoad = 10

    private struct Loop {
        var busy = 0
        var images = 0
        var load: Int { max(busy, images * LoopChoice.leastLoad) }
    }

    private var loops = [Loop()]
    private let most: Int

    /// One loop at first, and at most `most` later.
    package init(atMost most: Int) { self.most = max(1, most) }

    /// Loops that have begun.
    package var count: Int { loops.count }

    /// The number of the loop for another image. If that is the present `count`, a new loop begins.
    package mutating func open() -> Int {
        if let free = loops.firstIndex(where: { $0.load < Self.full }) { return addImage(free) }
        guard loops.count == most else {
            loops.append(Loop())
            return addImage(loops.count - 1)
        }
        return addImage(loops.indices.min { loops[$0].load < loops[$1].load } ?? 0)
    }

    /// An image is opened on this loop, although another one was chosen, which cannot be used now.
    package mutating func move(from number: Int, to other: Int) {
        close(number)
        _ = addImage(other)
    }

    /// An image of this loop was closed.
    package mutating func close(_ number: Int) { loops[number].images -= 1 }

    /// The loop was busy for so many per cent of the last seconds.
    package mutating func measured(_ number: Int, busy: Int) { loops[number].busy = busy }

    private mutating func addImage(_ number: Int) -> Int {
        loops[number].images += 1
        return number
    }
}
