import KeyValueStore
import Wire

/// References of units' records to places: how they change, how they are stored, and how a start finds them.
///
/// Format 6 stores all references in the map of units (`MapPage`). Format 5 has a key only for each shared place, so a
/// start must read all units' records. These keys let it distinguish sharing from two objects that were wrongly given
/// the same place.
extension ObjectStore {
    /// A place was allocated.
    func noteAllocated(_ place: UnitExtent) { if conversion.isMapped(place) { notePage(of: place) } }

    /// Adds a reference to a place.
    func share(_ place: UnitExtent) throws(StoreError) {
        try space.addReference(to: place)
        if conversion.isMapped(place) { notePage(of: place) } else { changedShares.append(place) }
    }

    /// Gives up a reference to a place. The last one frees it.
    func release(_ place: UnitExtent, _ batch: Batch) throws(StoreError) {
        let left = try space.dropReference(to: place)
        if left == 0 { batch.freed.append(place) }
        if conversion.isMapped(place) { notePage(of: place) } else if left > 0 { changedShares.append(place) }
    }

    /// Gives up the references of a unit's record.
    func release(_ unit: UnitRecord, _ batch: Batch) throws(StoreError) {
        try unit.forEachPlace { place throws(StoreError) in try release(place, batch) }
    }

    private func notePage(of place: UnitExtent) {
        let page = MapPage.number(of: place)
        if changedPages.last != page { changedPages.append(page) }
    }

    /// Writes the references that the transaction has changed.
    func putReferences(_ writer: inout KeyBatchWriter) {
        if changedPages.count > 1 { changedPages.sort() }
        for (index, page) in changedPages.enumerated() where index == 0 || changedPages[index - 1] != page {
            put(page: page, &writer)
        }
        changedPages.removeAll(keepingCapacity: true)
        guard !changedShares.isEmpty else { return }
        for place in Set(changedShares).sorted(by: { ($0.unit, $0.first) < ($1.unit, $1.first) }) {
            let count = space.units.references(place)
            if count > 1 {
                writer.put(key: { $0.writeRaw(StoreKeys.references(place)) }, value: { $0.writeU32(count) })
            } else {
                writer.remove(StoreKeys.references(place))
            }
        }
        changedShares.removeAll(keepingCapacity: true)
    }

    // MARK: - At open

    /// Finds the places that are in use.
    func findPlaces() throws(StoreError) {
        // The file may have been truncated.
        var beyondEnd: [(place: UnitExtent, references: UInt32)] = []
        // Shared places that must have a key.
        var shared = 0
        func claim(_ place: UnitExtent, _ references: UInt32) throws(WireError) {
            guard Int(place.unit) < space.units.count else { return beyondEnd.append((place, references)) }
            try space.claim(place, references: references)
            if !conversion.isMapped(place), space.units.references(place) == 2 { shared += 1 }
        }
        if conversion.isComplete {
            try forEach(StoreKeys.pageTag, removedSingly: true) { key, value throws(WireError) in
                try MapPage.forEachPlace(key: key, value: value, claim)
            }
        } else {
            try forEach(StoreKeys.unitTag) { _, value throws(WireError) in
                try UnitRecord(value).forEachPlace { place throws(WireError) in try claim(place, 1) }
            }
        }
        try restoreLength(units: beyondEnd.reduce(0) { max($0, Int($1.place.unit) + 1) })
        for (place, references) in beyondEnd {
            do throws(WireError) {
                guard Int(place.unit) < space.units.count else {
                    throw WireError("unit \(place) lies behind the end of the device")
                }
                try claim(place, references)
            } catch {
                throw StoreError(.failed, "metadata store: \(error)")
            }
        }
        if !conversion.isComplete { try checkShares(count: shared) }
    }

    /// Checks that the places with several references are those that have a key for this.
    private func checkShares(count shared: Int) throws(StoreError) {
        let advice = "recreate this OSD from its peers"
        var counted = 0
        try forEach(StoreKeys.referencesTag) { key, value throws(WireError) in
            var reader = ByteReader(value)
            let place = try StoreKeys.referencedPlace(key), count = try reader.readU32()
            guard !conversion.isMapped(place) else { return }
            let found = space.units.references(place)
            guard count > 1, found == count else {
                throw WireError("unit \(place) has \(found) references, counted are \(count); \(advice)")
            }
            counted += 1
        }
        guard counted == shared else {
            throw StoreError(
                .failed, "metadata store: \(shared) units belong to several objects, \(counted) are shared; \(advice)")
        }
    }
}
