/// How a bucket of each kind chooses one of its items for one input. Must not outlive the layout whose memory it reads.
struct BucketChoice {
    let input: UInt32
    private let nodes: UnsafeMutablePointer<Layout.Node>
    private let nodeCount: Int
    private let items: UnsafeMutablePointer<CRUSHHash.Lanes>
    private let weights: UnsafeMutablePointer<CRUSHHash.Lanes>
    private let tables: UnsafeMutablePointer<UInt32>
    private let arguments: UnsafeMutablePointer<Layout.Replacement>?
    private let logarithm = StrawLogarithm.shared

    private static let lanes = CRUSHHash.Lanes.scalarCount

    init(layout: Layout, arguments: UnsafeMutablePointer<Layout.Replacement>?, input: UInt32) {
        self.input = input
        nodes = layout.nodes
        nodeCount = layout.nodeCount
        items = layout.items
        weights = layout.weights
        tables = layout.tables
        self.arguments = arguments
    }

    @inline(__always)
    func node(_ bucket: ItemID) -> Layout.Node {
        let index = -1 - Int(bucket.rawValue)
        assert(index >= 0 && index < nodeCount, "bucket \(bucket) of \(nodeCount)")
        return nodes[index]
    }

    /// The item that a bucket, which must not be empty, chooses for an attempt. `position` is the position of the
    /// replica, for choose arguments that have a weight set for each position.
    @inline(__always)
    func choose(_ node: Layout.Node, _ bucket: ItemID, _ attempt: UInt32, position: Int) -> ItemID {
        if node.kind == .straw2, arguments == nil {
            let first = Int(node.firstBlock)
            return chooseStraw2(node, hashed: first, weights: first, attempt)
        }
        return chooseSlowPath(node, bucket, attempt, position: position)
    }

    @inline(never)
    private func chooseSlowPath(
        _ node: Layout.Node, _ bucket: ItemID, _ attempt: UInt32, position: Int
    ) -> ItemID {
        switch node.kind {
        case .uniform: permutedItem(node, bucket, attempt)
        case .list: chooseFromList(node, bucket, attempt)
        case .tree: chooseFromTree(node, bucket, attempt)
        case .straw: chooseStraw(node, attempt)
        case .straw2: straw2WithArguments(node, bucket, attempt, position: position)
        }
    }

    @inline(__always)
    private func item(_ node: Layout.Node, _ index: Int) -> ItemID {
        let lanes = items + Int(node.firstBlock) + index / Self.lanes
        return ItemID(Int32(bitPattern: lanes.pointee[index % Self.lanes]))
    }

    // MARK: straw2 and straw

    /// The item whose logarithm, divided by its weight, is nearest to zero; the first if several are equal. An item of
    /// weight 0 wins only when it is the first and all weights are 0.
    ///
    /// The quotient and the index of an item are combined into one number, so that the smallest is found without a
    /// branch. The quotients are whole numbers of at most 49 bits, computed by floating-point division. This is exact
    /// after truncation, since the dividends are below 2^53.
    @inline(__always)
    private func chooseStraw2(_ node: Layout.Node, hashed: Int, weights first: Int, _ attempt: UInt32) -> ItemID {
        var best = UInt64.max
        var left = UInt32(bitPattern: node.count)
        var slot: UInt64 = 0
        var block = 0
        while left > 0 {
            let weights = self.weights[first + block]
            let hashes = CRUSHHash.hash(input: input, items: items[hashed + block], replica: attempt)
            let lanes = min(UInt32(Self.lanes), left)
            for lane in 0..<Int(lanes) {
                let weight = weights[lane]
                let deficit = Int64(bitPattern: logarithm.negatedLogarithm(hashes[lane]))
                let quotient = UInt64(bitPattern: Int64(Double(deficit) / Double(Int64(max(weight, 1)))))
                let key = (weight == 0 ? UInt64.max : quotient) &<< Self.slotBits | slot
                best = min(best, key)
                slot &+= 1
            }
            left &-= lanes
            block += 1
        }
        return item(node, Int(best & (1 &<< Self.slotBits &- 1)))
    }

    /// The bits of a key that contain the index of the item.
    private static let slotBits: UInt64 = 15

    /// Like `chooseStraw2`, but with the weights and IDs from the choose arguments.
    private func straw2WithArguments(
        _ node: Layout.Node, _ bucket: ItemID, _ attempt: UInt32, position: Int
    ) -> ItemID {
        guard let arguments else { preconditionFailure("bucket \(bucket) without choose arguments") }
        let replacement = arguments[-1 - Int(bucket.rawValue)]
        var first = Int(node.firstBlock)
        if replacement.sets > 0 {
            let blocks = (Int(node.count) + Self.lanes - 1) / Self.lanes
            first = Int(replacement.firstBlock) + min(position, Int(replacement.sets) - 1) * blocks
        }
        return chooseStraw2(node, hashed: Int(replacement.firstItemBlock), weights: first, attempt)
    }

    /// The item with the longest straw, after the hash has shortened each of them; the first if several are equal.
    private func chooseStraw(_ node: Layout.Node, _ attempt: UInt32) -> ItemID {
        let first = Int(node.firstBlock)
        var best: UInt64 = 0
        var winner = 0
        for index in 0..<Int(node.count) {
            let block = first + index / Self.lanes
            let lane = index % Self.lanes
            let draw =
                UInt64(CRUSHHash.hash(input, items[block][lane], attempt) & 0xffff) * UInt64(weights[block][lane])
            if draw > best {
                best = draw
                winner = index
            }
        }
        return item(node, winner)
    }

    // MARK: The older kinds

    /// Walks from the last item to the first. Each is chosen with its share of the weight of itself and the items
    /// before it.
    private func chooseFromList(_ node: Layout.Node, _ bucket: ItemID, _ attempt: UInt32) -> ItemID {
        let first = Int(node.firstBlock)
        let sums = tables + Int(node.table)
        let id = UInt32(bitPattern: bucket.rawValue)
        for index in stride(from: Int(node.count) - 1, through: 0, by: -1) {
            let block = first + index / Self.lanes
            let lane = index % Self.lanes
            let hash = UInt64(CRUSHHash.hash(input, items[block][lane], attempt, id) & 0xffff)
            if (hash * UInt64(sums[index])) >> 16 < UInt64(weights[block][lane]) { return item(node, index) }
        }
        return item(node, 0)
    }

    /// Walks from the root of the tree of weights to a leaf. If all weights are 0, this may end at a leaf that does not
    /// exist; the last existing one is then used.
    private func chooseFromTree(_ node: Layout.Node, _ bucket: ItemID, _ attempt: UInt32) -> ItemID {
        let weights = tables + Int(node.table)
        let id = UInt32(bitPattern: bucket.rawValue)
        var half = BucketTables.nodeCount(Int(node.count)) / 2
        var slot = half
        while half > 1 {
            half /= 2
            let hash = UInt64(CRUSHHash.hash(input, UInt32(truncatingIfNeeded: slot), attempt, id))
            let point = (hash * UInt64(weights[slot])) >> 32
            slot += point < UInt64(weights[slot - half]) ? -half : half
        }
        return item(node, min(slot / 2, Int(node.count) - 1))
    }

    /// The item at an index of the bucket's permutation for this input. In uniform buckets this is the choice; in all
    /// others it is the last resort of old tunables.
    ///
    /// The permutation is a shuffle in which step k exchanges index k with itself or a later one. The item at an index
    /// is found by following the exchanges backwards, without storing the permutation: the requested indices are small,
    /// like the numbers of replicas and retries.
    @inline(never)
    func permutedItem(_ node: Layout.Node, _ bucket: ItemID, _ attempt: UInt32) -> ItemID {
        let size = UInt32(bitPattern: node.count)
        let id = UInt32(bitPattern: bucket.rawValue)
        var step = attempt % size
        var slot = step + CRUSHHash.hash(input, id, step) % (size - step)
        while step > 0 {
            step -= 1
            if step + CRUSHHash.hash(input, id, step) % (size - step) == slot { slot = step }
        }
        return item(node, Int(slot))
    }
}
