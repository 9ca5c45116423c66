import Wire

/// Disks that several OSDs share are a level between OSDs and hosts. A map has this level only if it has such a disk.
extension CRUSHMap {
    /// The name of the type of disks.
    public static let diskTypeName = "disk"

    /// The type of disks; nil if the map has none.
    public var diskType: TypeID? { type(named: Self.diskTypeName) }

    /// The position of a type among the levels, from the OSDs upwards. Types are in the order of their numbers, except
    /// for disks: other programs expect the numbers from 0 to 11 to be Ceph's standard types.
    package func rank(_ type: TypeID) -> Int {
        if type == .osd { return 0 }
        return type == diskType ? 1 : Int(type.rawValue) + 1
    }

    /// The OSDs that a bucket holds directly or on its disks, with their weights.
    public func devices(in bucket: Bucket) -> [Bucket.Item] {
        guard let diskType else { return bucket.items.filter { !$0.id.isBucket } }
        return bucket.items.flatMap { item -> [Bucket.Item] in
            guard let disk = self.bucket(item.id) else { return [item] }
            return disk.type == diskType ? disk.items.filter { !$0.id.isBucket } : []
        }
    }

    /// The OSDs that a bucket holds directly or on its disks.
    public func osds(in bucket: Bucket) -> [OSDID] { devices(in: bucket).compactMap(\.id.osd) }

    /// The disk on which an OSD is, or the OSD itself if it has none in the map.
    public func disk(of osd: OSDID) -> ItemID {
        guard let diskType else { return ItemID(osd) }
        return parents(of: ItemID(osd)).first { $0.type == diskType }?.id ?? ItemID(osd)
    }

    /// True if a rule chooses disks, but cannot find all OSDs, because some have none.
    package var lacksDisks: Bool {
        guard let diskType, rules.contains(where: { $0.chooses(diskType) }) else { return false }
        return buckets.contains { $0.type != diskType && $0.items.contains { !$0.id.isBucket } }
    }

    /// Removes the empty disks among these buckets, except those that a rule takes.
    package mutating func removeEmptyDisks(among buckets: [Bucket]) {
        for disk in buckets where disk.type == diskType && bucket(disk.id)?.items.isEmpty == true {
            try? removeBucket(named: disk.name)
        }
    }

    /// Adds a disk bucket for each OSD that has none, so that rules that choose disks can reach the OSD. Each new disk
    /// holds one OSD.
    public mutating func completeDisks() throws(CRUSHError) {
        var draft = Draft(self)
        for holder in buckets where holder.type != diskType {
            for item in holder.items {
                guard let osd = item.id.osd else { continue }
                draft.setItem(item.id, in: holder.id, weighing: nil)
                let disk = try draft.makeDisk(named: "\(holder.name)-\(osd)", in: holder.id)
                try draft.setWeight(of: item.id, in: disk, to: item.weight)
            }
        }
        self = try draft.buildValidatedMap()
    }
}

extension Draft {
    /// Returns the ID of the named disk in `holder`, and creates the disk if necessary. If the name is taken elsewhere,
    /// the first free name among `NAME.2`, `NAME.3` and so on is used.
    mutating func makeDisk(named name: String, in holder: ItemID) throws(CRUSHError) -> ItemID {
        let type = try makeDiskType()
        var (free, number) = (name, 1)
        while let known = bucket(named: free) {
            if known.type == type, parentBuckets(of: known.id) == [holder] { return known.id }
            number += 1
            free = "\(name).\(number)"
        }
        let disk = makeBucket(named: free, type: type)
        setItem(disk, in: holder, weighing: .zero)
        return disk
    }

    /// The bucket type of disks. If it does not exist yet, it is created with the ID after the last one.
    private mutating func makeDiskType() throws(CRUSHError) -> TypeID {
        if let known = types.first(where: { $0.value == CRUSHMap.diskTypeName }) { return known.key }
        let last = types.keys.max() ?? .osd
        guard Int(last.rawValue) + 1 < CRUSHLimits.types else {
            throw CRUSHError("type \(last) has the highest number, so there is none for disks")
        }
        let type = TypeID(last.rawValue + 1)
        types[type] = CRUSHMap.diskTypeName
        return type
    }

    /// Updates disk names after a host is renamed. Affects the disks among `items` whose names begin with the old host
    /// name.
    mutating func renameDisks(in items: [ItemID], from host: String, to other: String) {
        for item in items {
            guard let disk = buckets[item], types[disk.type] == CRUSHMap.diskTypeName, disk.name.hasPrefix(host + "-")
            else { continue }
            let name = other + disk.name.dropFirst(host.utf8.count)
            if bucket(named: name) == nil { buckets[item]?.name = name }
        }
    }
}
