import Wire

/// Changes to a map, as administrators and the monitors make them. A change that throws does not affect the map; the
/// error says what to do about it or names the limit. Shadow trees and choose arguments are updated with every change.
extension CRUSHMap {
    // MARK: OSDs

    /// Adds an OSD below the host with this name. If there is no such host, it is created below `root`. The weights of
    /// all buckets above grow accordingly. Refuses an OSD that is already in the map.
    ///
    /// `disk` is the name of the OSD's disk on that host, if several OSDs share the disk.
    public mutating func add(
        _ osd: OSDID, weight: CRUSHWeight, host: String, disk: String? = nil, root: String = defaultRoot,
        deviceClass: String? = nil
    ) throws(CRUSHError) {
        try validateNewOSD(osd)
        var draft = Draft(self)
        guard let level = type(named: "host") else { throw CRUSHError("the CRUSH map has no type 'host'") }
        var holder: ItemID
        if let bucket = bucket(named: host) {
            guard bucket.type == level else {
                throw CRUSHError("'\(host)' is a \(types[bucket.type] ?? "bucket") in the CRUSH map, not a host")
            }
            holder = bucket.id
        } else {
            let top = try existingBucket(root)
            holder = draft.makeBucket(named: host, type: level)
            draft.setItem(holder, in: top.id, weighing: .zero)
        }
        // If the map has a disk level, rules can require distinct disks. So every new OSD gets a disk bucket.
        if disk != nil || diskType != nil {
            holder = try draft.makeDisk(named: "\(host)-\(disk ?? osd.description)", in: holder)
        }
        draft.devices.append(Device(id: osd, name: osd.description, deviceClass: deviceClass))
        try draft.setWeight(of: ItemID(osd), in: holder, to: weight)
        self = try draft.buildValidatedMap()
    }

    /// Adds an OSD under a name, at a location given by type and name of the buckets above it. Missing buckets are
    /// created, up to the first that exists. Refuses an OSD or a name that is already in the map, a bucket of another
    /// type, and a location without any bucket.
    public mutating func add(
        _ osd: OSDID, named name: String, weight: CRUSHWeight, at location: [TypeID: String]
    ) throws(CRUSHError) {
        try validateNewOSD(osd)
        if item(named: name) != nil { throw CRUSHError("the name '\(name)' is taken in the CRUSH map") }
        var draft = Draft(self)
        draft.devices.append(Device(id: osd, name: name))
        try draft.propagateWeights(from: [try insert(ItemID(osd), weighing: weight, at: location, &draft)])
        self = try draft.buildValidatedMap()
    }

    private func validateNewOSD(_ osd: OSDID) throws(CRUSHError) {
        // Check this first: a negative ID would refer to a bucket.
        guard (0..<CRUSHLimits.devices).contains(Int(osd.rawValue)) else {
            throw CRUSHError("\(osd): the numbers of OSDs are from 0 to \(CRUSHLimits.devices - 1)")
        }
        guard !contains(osd) else { throw CRUSHError("\(osd) is in the CRUSH map already") }
    }

    /// Removes an OSD from the map. Its host stays, even if it is empty. A disk that becomes empty is removed, unless a
    /// rule takes it. Refuses an OSD that is not in the map, or that a rule takes.
    public mutating func remove(_ osd: OSDID) throws(CRUSHError) {
        guard contains(osd) else { throw CRUSHError("\(osd) is not in the CRUSH map") }
        let holders = parents(of: ItemID(osd))
        var draft = Draft(self)
        for holder in holders { try draft.setWeight(of: ItemID(osd), in: holder.id, to: nil) }
        draft.devices.removeAll { $0.id == osd }
        self = try draft.buildValidatedMap()
        removeEmptyDisks(among: holders)
    }

    /// Changes the weight of an OSD in all buckets that hold it. The weights of all buckets above change accordingly.
    public mutating func reweight(_ osd: OSDID, to weight: CRUSHWeight) throws(CRUSHError) {
        var draft = Draft(self)
        let holders = contains(osd) ? draft.parentBuckets(of: ItemID(osd)) : []
        guard !holders.isEmpty else { throw CRUSHError("\(osd) is in no bucket of the CRUSH map") }
        for holder in holders { try draft.setWeight(of: ItemID(osd), in: holder, to: weight) }
        self = try draft.buildValidatedMap()
    }

    /// Sets each bucket's weight in its parents to the sum of its items. The two differ only if a text map set another
    /// weight.
    public mutating func reweightBuckets() throws(CRUSHError) {
        var draft = Draft(self)
        try draft.propagateWeights(from: buckets.map(\.id))
        self = try draft.buildValidatedMap()
    }

    /// Gives an OSD a class. Refuses if it already has another class, since rules would silently lose the OSD.
    public mutating func setDeviceClass(_ osd: OSDID, to name: String) throws(CRUSHError) {
        var draft = Draft(self)
        guard let index = draft.devices.firstIndex(where: { $0.id == osd }) else {
            throw CRUSHError("\(osd) is not in the CRUSH map")
        }
        try Validation.check(name: name, of: "device class")
        if let old = draft.devices[index].deviceClass, old != name {
            throw CRUSHError("\(osd) has the class '\(old)' already: remove that first to set '\(name)'")
        }
        draft.devices[index].deviceClass = name
        self = try draft.buildValidatedMap()
    }

    /// Removes the class of an OSD, if it has one.
    public mutating func removeDeviceClass(_ osd: OSDID) throws(CRUSHError) {
        var draft = Draft(self)
        guard let index = draft.devices.firstIndex(where: { $0.id == osd }) else {
            throw CRUSHError("\(osd) is not in the CRUSH map")
        }
        draft.devices[index].deviceClass = nil
        self = try draft.buildValidatedMap()
    }

    // MARK: Buckets

    /// Adds an empty bucket, on its own or at a location as for `add(_:named:weight:at:)`. Refuses a name that is
    /// taken.
    public mutating func addBucket(
        named name: String, type: TypeID, at location: [TypeID: String] = [:]
    ) throws(CRUSHError) {
        if item(named: name) != nil { throw CRUSHError("the name '\(name)' is taken in the CRUSH map") }
        var draft = Draft(self)
        let id = draft.makeBucket(named: name, type: type)
        if !location.isEmpty {
            try draft.propagateWeights(from: [try insert(id, weighing: .zero, at: location, &draft)])
        }
        self = try draft.buildValidatedMap()
    }

    /// Moves an item, with everything below it, from all its locations to one location, given as for
    /// `add(_:named:weight:at:)`. Its weight and its weight sets move with it. An item that is already there, and
    /// nowhere else, does not change. Neither does an OSD whose disk is there. A disk that becomes empty is removed.
    ///
    /// Refuses to move a bucket below itself, or below one of a lower or the same level.
    public mutating func move(_ name: String, to location: [TypeID: String]) throws(CRUSHError) {
        guard let item = item(named: name) else { throw CRUSHError("the CRUSH map has no item '\(name)'") }
        let holders = parents(of: item)
        if let lowest = location.min(by: { rank($0.key) < rank($1.key) }), holders.count == 1 {
            let ancestors = holders[0].type == diskType ? [holders, parents(of: holders[0].id)] : [holders]
            if ancestors.contains(where: { $0.map(\.name) == [lowest.value] && $0[0].type == lowest.key }) { return }
        }
        var draft = Draft(self)
        let weight = bucket(item)?.weight ?? holders.first?.items.first { $0.id == item }?.weight ?? .zero
        for holder in holders { draft.setItem(item, in: holder.id, weighing: nil) }
        let holder = try insert(item, weighing: weight, at: location, &draft)
        // Update both locations in one step, so that a bucket above both keeps its weight.
        try draft.propagateWeights(from: holders.map(\.id) + [holder])
        self = try draft.buildValidatedMap()
        removeEmptyDisks(among: holders)
    }

    /// Removes an empty bucket from the map. Refuses one that is not in the map, not empty, or that a rule takes.
    public mutating func removeBucket(named name: String) throws(CRUSHError) {
        let bucket = try existingBucket(name)
        guard bucket.items.isEmpty else {
            throw CRUSHError("bucket '\(name)' still holds \(bucket.items.count) items: remove or move them first")
        }
        let numbers = Set(bucket.shadows.values).union([bucket.id])
        for rule in rules {
            for case .take(let item) in rule.steps where numbers.contains(item) {
                throw CRUSHError("rule '\(rule.name)' takes bucket '\(name)': remove the rule first")
            }
        }
        var draft = Draft(self)
        for holder in draft.parentBuckets(of: bucket.id) { try draft.setWeight(of: bucket.id, in: holder, to: nil) }
        draft.buckets[bucket.id] = nil
        self = try draft.buildValidatedMap()
    }

    /// Renames a bucket. Its ID stays, so no placement changes. The names of a host's disks begin with the host's name,
    /// and are renamed with it.
    public mutating func renameBucket(_ name: String, to other: String) throws(CRUSHError) {
        let bucket = try existingBucket(name)
        if item(named: other) != nil { throw CRUSHError("the name '\(other)' is taken in the CRUSH map") }
        try Validation.check(name: other, of: "bucket")
        var draft = Draft(self)
        draft.buckets[bucket.id]?.name = other
        draft.renameDisks(in: bucket.items.map(\.id), from: name, to: other)
        self = try draft.buildValidatedMap()
    }

    // MARK: Tunables

    /// Sets the tunables.
    public mutating func setTunables(_ tunables: Tunables) throws(CRUSHError) {
        var parts = parts
        parts.tunables = tunables
        self = try CRUSHMap(parts)
    }

    // MARK: Helpers

    private func existingBucket(_ name: String) throws(CRUSHError) -> Bucket {
        guard let bucket = bucket(named: name) else { throw CRUSHError("the CRUSH map has no bucket '\(name)'") }
        return bucket
    }

    /// Puts an item without a parent into the lowest bucket of a location, and returns that bucket. Does not update the
    /// weights of ancestors. Missing buckets are created from the bottom up, until an existing bucket is reached.
    /// Higher levels of the location are ignored.
    private func insert(
        _ item: ItemID, weighing weight: CRUSHWeight, at location: [TypeID: String], _ draft: inout Draft
    ) throws(CRUSHError) -> ItemID {
        func name(_ type: TypeID) -> String { types[type] ?? "\(type)" }
        var (current, level) = (item, draft.buckets[item]?.type ?? .osd)
        var lowest: ItemID?
        for (type, bucketName) in location.sorted(by: { rank($0.key) < rank($1.key) }) {
            let known = draft.bucket(named: bucketName)
            if let known, known.type != type {
                throw CRUSHError("'\(bucketName)' is a \(name(known.type)) in the CRUSH map, not a \(name(type))")
            }
            guard rank(level) < rank(type) else {
                let held = draft.buckets[current]?.name ?? self.name(of: current) ?? "\(current)"
                throw CRUSHError("'\(bucketName)' is a \(name(type)), which cannot hold '\(held)', a \(name(level))")
            }
            let holder = known?.id ?? draft.makeBucket(named: bucketName, type: type)
            guard !draft.isInSubtree(holder, below: current) else {
                throw CRUSHError("'\(bucketName)' is, or is below, '\(draft.buckets[current]?.name ?? "")'")
            }
            draft.setItem(current, in: holder, weighing: lowest == nil ? weight : .zero)
            lowest = lowest ?? holder
            if known != nil { break }
            (current, level) = (holder, type)
        }
        guard let lowest else {
            throw CRUSHError("a location is needed: give a type and the name of a bucket")
        }
        return lowest
    }
}
