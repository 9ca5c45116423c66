import Glibc

/// The values that buckets of the older kinds compute from the weights of their items. The floating-point computation
/// is that of Ceph, since the lengths of straws are part of a compiled map and must be the same.
enum BucketTables {
    /// The table of a bucket: `Bucket.table`.
    static func table(of bucket: Bucket, strawVersion: UInt8) -> [UInt32]? {
        let weights = bucket.items.map(\.weight.rawValue)
        switch bucket.kind {
        case .straw: return strawVersion == 0 ? version0Straws(weights) : strawLengths(weights)
        case .tree: return nodeWeights(weights)
        case .uniform, .list, .straw2: return nil
        }
    }

    /// How many entries the table of a bucket of this kind and size has.
    static func entryCount(of kind: Bucket.Kind, items: Int) -> Int {
        switch kind {
        case .straw: items
        case .tree: nodeCount(items)
        case .uniform, .list, .straw2: 0
        }
    }

    // MARK: Trees

    /// The number of nodes in a tree over this many leaves, including the unused node 0. Leaf `i` is node 2i + 1, the
    /// root is in the middle.
    static func nodeCount(_ leaves: Int) -> Int {
        guard leaves > 0 else { return 0 }
        var count = 2
        while count / 2 < leaves { count *= 2 }
        return count
    }

    /// The weights of the nodes: an inner node has the sum of the leaves below it.
    private static func nodeWeights(_ weights: [UInt32]) -> [UInt32] {
        let count = nodeCount(weights.count)
        var nodes = [UInt32](repeating: 0, count: count)
        for (index, weight) in weights.enumerated() {
            var node = 2 * index + 1
            nodes[node] = weight
            // Above a leaf at height h the parent is at the next multiple of 2^(h+1) that is no multiple of 2^(h+2).
            var height = 1
            while (1 << height) < count {
                node = (node >> (height + 1)) << (height + 1) | 1 << height
                nodes[node] &+= weight
                height += 1
            }
        }
        return nodes
    }

    // MARK: Straws

    /// The positions by ascending weight; equal weights keep their order.
    private static func indicesByWeight(_ weights: [UInt32]) -> [Int] {
        weights.indices.sorted { (weights[$0], $0) < (weights[$1], $1) }
    }

    /// A length as 16.16 fixed point. A value that does not fit is truncated as Ceph's tools do on x86-64.
    private static func fixedPoint(_ straw: Double) -> UInt32 {
        let scaled = straw * 0x10000
        guard let whole = Int64(exactly: scaled.rounded(.towardZero)) else { return 0 }
        return UInt32(truncatingIfNeeded: whole)
    }

    /// Version 1: every item counts, except those of weight 0.
    private static func strawLengths(_ weights: [UInt32]) -> [UInt32] {
        var lengths = [UInt32](repeating: 0, count: weights.count)
        let order = indicesByWeight(weights).drop { weights[$0] == 0 }
        var left = UInt32(order.count)
        var straw = 1.0
        var below = 0.0
        var last = 0.0
        for (index, next) in zip(order, order.dropFirst().map(Optional.some) + [nil]) {
            lengths[index] = fixedPoint(straw)
            guard let next else { break }
            below += (Double(weights[index]) - last) * Double(left)
            left -= 1
            // The product wraps at 32 bits, as in Ceph.
            let above = Double(left &* (weights[next] &- weights[index]))
            let share = below / (below + above)
            straw *= pow(1 / share, 1 / Double(left))
            last = Double(weights[index])
        }
        return lengths
    }

    /// Version 0: items of weight 0 and items of equal weight are counted wrongly, but existing maps depend on it.
    private static func version0Straws(_ weights: [UInt32]) -> [UInt32] {
        var lengths = [UInt32](repeating: 0, count: weights.count)
        let order = indicesByWeight(weights)
        var left = Int32(weights.count)
        var straw = 1.0
        var below = 0.0
        var last = 0.0
        for position in order.indices where weights[order[position]] != 0 {
            let weight = weights[order[position]]
            lengths[order[position]] = fixedPoint(straw)
            guard position + 1 < order.count else { break }
            let next = weights[order[position + 1]]
            if next == weight { continue }
            below += (Double(weight) - last) * Double(left)
            left -= Int32(order[(position + 1)...].prefix { weights[$0] == next }.count)
            let above = Double(UInt32(bitPattern: left) &* (next &- weight))
            let share = below / (below + above)
            straw *= pow(1 / share, 1 / Double(left))
            last = Double(weight)
        }
        return lengths
    }
}
