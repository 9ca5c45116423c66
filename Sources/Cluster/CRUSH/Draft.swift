import Wire

/// A map that is being changed, and not checked yet.
struct Draft {
    var types: [TypeID: String]
    var tunables: Tunables
    var devices: [Device]
    var buckets: [ItemID: Bucket]
    var rules: [Rule]
    var arguments: [Int64: ChooseArguments]
    private let classes: [DeviceClass]
    /// The bucket IDs in use. The IDs of shadows remain reserved for them.
    private var used: Set<ItemID>

    init(_ map: CRUSHMap) {
        types = map.types
        tunables = map.tunables
        devices = map.devices
        buckets = Dictionary(uniqueKeysWithValues: map.buckets.map { ($0.id, $0) })
        rules = map.rules
        arguments = map.chooseArguments
        classes = map.classes
        used = Set(map.buckets.map(\.id) + map.shadowBuckets.map(\.id))
    }

    /// Creates an empty bucket without a parent. It gets the free ID nearest to zero, as in Ceph's tools.
    mutating func makeBucket(named name: String, type: TypeID) -> ItemID {
        var id = ItemID(-1)
        while !used.insert(id).inserted { id = ItemID(id.rawValue - 1) }
        // The best kind that the tunables allow.
        let kinds: [Bucket.Kind] = [.straw2, .straw, .tree, .list]
        let kind = kinds.first { tunables.allowedBucketKinds & 1 << UInt32($0.rawValue) != 0 } ?? .straw2
        buckets[id] = Bucket(id: id, name: name, type: type, kind: kind)
        // The new bucket gets weight sets like all others. Otherwise its parent's sets would permanently count it as
        // zero.
        for set in arguments.keys where kind == .straw2 {
            let positions = arguments[set]?.replacements.values.map(\.weightSets.count).max() ?? 0
            arguments[set]?.replacements[id] = .init(weightSets: Array(repeating: [], count: positions))
        }
        return id
    }

    func bucket(named name: String) -> Bucket? { buckets.values.first { $0.name == name } }

    /// The buckets that hold an item.
    func parentBuckets(of item: ItemID) -> [ItemID] {
        buckets.values.filter { $0.items.contains { $0.id == item } }.map(\.id).sorted()
    }

    /// Whether `item` is `top` or is somewhere below it.
    func isInSubtree(_ item: ItemID, below top: ItemID) -> Bool {
        var seen: Set<ItemID> = [top]
        var next = [top]
        while let each = next.popLast() {
            if each == item { return true }
            for child in buckets[each]?.items ?? [] where seen.insert(child.id).inserted { next.append(child.id) }
        }
        return false
    }

    /// Sets the weight of an item in a bucket with `setItem`, then updates all ancestors with `propagateWeights`.
    mutating func setWeight(of item: ItemID, in holder: ItemID, to weight: CRUSHWeight?) throws(CRUSHError) {
        setItem(item, in: holder, weighing: weight)
        try propagateWeights(from: [holder])
    }

    /// Makes the weight of these buckets, and of all above them, the sum of their items. Does the same for their
    /// weights in choose arguments.
    mutating func propagateWeights(from changed: [ItemID]) throws(CRUSHError) {
        var parents: [ItemID: [ItemID]] = [:]
        for bucket in buckets.values {
            for child in bucket.items where child.id.isBucket { parents[child.id, default: []].append(bucket.id) }
        }
        // A bucket comes before its parents, so a bucket with several parents is counted once.
        var order: [ItemID] = []
        var seen: Set<ItemID> = []
        for bucket in changed { Self.appendAncestorsFirst(from: bucket, parents, &seen, &order) }
        for id in order.reversed() {
            guard let bucket = buckets[id] else { preconditionFailure("bucket \(id) is missing") }
            guard bucket.weight <= CRUSHLimits.weight else {
                throw CRUSHError("bucket '\(bucket.name)': the weights add up to more than \(CRUSHLimits.weight)")
            }
            for parent in (parents[id] ?? []).sorted() { setItem(id, in: parent, weighing: bucket.weight) }
        }
    }

    /// Adds everything above a bucket to the order, and then the bucket itself. `CRUSHLimits.depth` bounds the
    /// recursion.
    private static func appendAncestorsFirst(
        from bucket: ItemID, _ parents: [ItemID: [ItemID]], _ seen: inout Set<ItemID>, _ order: inout [ItemID]
    ) {
        guard seen.insert(bucket).inserted else { return }
        for parent in parents[bucket] ?? [] { appendAncestorsFirst(from: parent, parents, &seen, &order) }
        order.append(bucket)
    }

    /// Sets the weight of an item in a bucket. Adds the item if it is not there; nil removes it. Does not change
    /// anything above.
    ///
    /// Choose arguments of the bucket are updated. The weight of an item in them changes only with the item's own
    /// weight. For a bucket that has weight sets of its own, it is always their sum.
    mutating func setItem(_ item: ItemID, in holder: ItemID, weighing weight: CRUSHWeight?) {
        guard var bucket = buckets[holder] else { preconditionFailure("bucket \(holder) is missing") }
        let index = bucket.items.firstIndex { $0.id == item }
        let before = index.map { bucket.items[$0].weight }
        switch (index, weight) {
        case (let index?, let weight?): bucket.items[index].weight = weight
        case (let index?, nil): bucket.items.remove(at: index)
        case (nil, let weight?): bucket.items.append(Bucket.Item(id: item, weight: weight))
        case (nil, nil): preconditionFailure("item \(item) is not in bucket \(holder)")
        }
        bucket.table = nil
        buckets[holder] = bucket
        for set in arguments.keys {
            guard var replacement = arguments[set]?.replacements[holder] else { continue }
            let own = arguments[set]?.replacements[item]?.weightSets ?? []
            for position in replacement.weightSets.indices {
                let sum = own.isEmpty ? nil : ChooseArguments.sum(own[min(position, own.count - 1)])
                switch (index, weight) {
                case (let index?, let weight?):
                    if let sum {
                        replacement.weightSets[position][index] = sum
                    } else if before != weight {
                        replacement.weightSets[position][index] = weight
                    }
                case (let index?, nil): replacement.weightSets[position].remove(at: index)
                case (nil, let weight?): replacement.weightSets[position].append(sum ?? weight)
                case (nil, nil): break
                }
            }
            if !replacement.ids.isEmpty {
                if index == nil { replacement.ids.append(item) }
                if let index, weight == nil { replacement.ids.remove(at: index) }
            }
            arguments[set]?.replacements[holder] = replacement
        }
    }

    /// Checks the changed map and returns it. Its shadow trees are updated, and unused classes are removed.
    func buildValidatedMap() throws(CRUSHError) -> CRUSHMap {
        var parts = CRUSHMap.Parts(
            tunables: tunables, types: types, devices: devices, buckets: Array(buckets.values), rules: rules,
            chooseArguments: arguments, classes: classesInUse())
        // Validate without shadows first, since creating them requires a valid hierarchy.
        let validation = try Validation(
            tunables: tunables, types: types, devices: devices.sorted { $0.id < $1.id }, classes: parts.classes)
        try validation.check(buckets: parts.buckets.sorted { $0.id > $1.id }, shadows: [])
        let made = try Shadows.make(devices: devices, buckets: parts.buckets, classes: parts.classes)
        parts.buckets = made.buckets
        parts.shadowBuckets = made.shadows
        for set in arguments.keys {
            guard var each = arguments[set] else { continue }
            each.replacements = each.replacements.filter { buckets[$0.key]?.kind == .straw2 }
            each.addShadows(buckets: made.buckets, shadows: made.shadows)
            parts.chooseArguments[set] = each
        }
        return try CRUSHMap(parts)
    }

    /// The classes that a device has or a rule takes.
    private func classesInUse() -> [DeviceClass] {
        var taken: Set<ItemID> = []
        for rule in rules {
            for case .take(let item) in rule.steps { taken.insert(item) }
        }
        var wanted = Set(devices.compactMap(\.deviceClass))
        for bucket in buckets.values {
            for (name, shadow) in bucket.shadows where taken.contains(shadow) { wanted.insert(name) }
        }
        var result = classes.filter { wanted.contains($0.name) }
        wanted.subtract(result.map(\.name))
        // As in Ceph's tools, the new ID follows the last one, even if that is no longer in use. If a compiled map has
        // used the highest possible ID, free IDs from 0 on are used.
        var last = classes.last?.id ?? -1
        for name in wanted.sorted() {
            repeat { last = last == .max ? 0 : last + 1 } while result.contains(where: { $0.id == last })
            result.append(DeviceClass(id: last, name: name))
        }
        return result.sorted { $0.id < $1.id }
    }
}

extension ChooseArguments {
    static func sum(_ weights: [CRUSHWeight]) -> CRUSHWeight {
        CRUSHWeight(UInt32(clamping: weights.reduce(UInt64(0)) { $0 + UInt64($1.rawValue) }))
    }

    /// Derives weight sets for the shadow of every bucket that has some. Devices keep their weights from the bucket's
    /// sets; child buckets get the sums.
    mutating func addShadows(buckets: [Bucket], shadows: [Bucket]) {
        let byNumber = Dictionary(uniqueKeysWithValues: shadows.map { ($0.id, $0) })
        var originals: [ItemID: Bucket] = [:]
        for bucket in buckets { for shadow in bucket.shadows.values { originals[shadow] = bucket } }
        for shadow in shadows { addShadow(shadow, byNumber, originals) }
    }

    /// `CRUSHLimits.depth` bounds the recursion.
    private mutating func addShadow(_ shadow: Bucket, _ shadows: [ItemID: Bucket], _ originals: [ItemID: Bucket]) {
        guard replacements[shadow.id] == nil, shadow.kind == .straw2, let original = originals[shadow.id],
            let own = replacements[original.id], !own.weightSets.isEmpty
        else { return }
        for item in shadow.items { if let child = shadows[item.id] { addShadow(child, shadows, originals) } }
        let sets = own.weightSets.indices.map { position in
            shadow.items.map { item in
                if let child = replacements[item.id]?.weightSets, !child.isEmpty {
                    return Self.sum(child[min(position, child.count - 1)])
                }
                let whole = originals[item.id]?.id ?? item.id
                guard let index = original.items.firstIndex(where: { $0.id == whole }) else { return item.weight }
                // A bucket without weight sets of its own: scale its weight by the share of its devices in this class.
                let (all, set) = (original.items[index].weight, own.weightSets[position][index])
                if item.weight == all || all == .zero { return set }
                let share = UInt64(set.rawValue) * UInt64(item.weight.rawValue) / UInt64(all.rawValue)
                return CRUSHWeight(UInt32(clamping: share))
            }
        }
        replacements[shadow.id] = Replacement(weightSets: sets)
    }
}
