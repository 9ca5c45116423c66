import ClusterMap
import Protocol
import Storage
import Wire

extension StoreView {
    /// An object's digests after `operations`, which are not in the store yet. Operations that do not change metadata
    /// cost nothing.
    func digests(of object: ObjectID, before: ObjectInfo, after operations: [Transaction.Operation]) -> MetadataDigests
    {
        let known = digests(of: object, as: before)
        guard operations.contains(where: { $0.changesMetadata }) else { return known }
        var change = MetadataChange(digests: known, source: object)
        for operation in operations { apply(operation, on: object, to: &change) }
        return updatedDigests(change)
    }

    /// The digests of the stored object that has this info.
    private func digests(of object: ObjectID, as info: ObjectInfo) -> MetadataDigests {
        info.hasAmbiguousNames ? info.digests(having: host.attributes(of: object)) : info.digests
    }

    private func apply(_ operation: Transaction.Operation, on object: ObjectID, to change: inout MetadataChange) {
        switch operation {
        case .remove(object): change = MetadataChange(digests: .empty, source: nil)
        case .setAttribute(object, let name, let value) where name != ObjectInfo.attribute:
            change.attributes[name] = .some(value)
        case .removeAttribute(object, let name): change.attributes[name] = .some(nil)
        case .setOmap(object, let entries): for entry in entries { change.omap[entry.key] = .some(entry.value) }
        case .removeOmap(object, let keys): for key in keys { change.omap[key] = .some(nil) }
        case .clearOmap(object):
            change.digests.omap = 0
            change.omap.removeAll()
            change.hasOldOmap = false
        case .removeOmapRange(object, let from, let to): removeRange(from, to, in: &change)
        case .clone(let source, to: object) where source != object:
            change = MetadataChange(digests: digests(of: source, as: objectInfo(of: source)), source: source)
        default: break
        }
    }

    /// Marks every key of a range as removed: keys that earlier operations set, and keys in the store.
    private func removeRange(_ from: Bytes, _ to: Bytes?, in change: inout MetadataChange) {
        func isWithin(_ key: Bytes) -> Bool { !(key < from) && to.map { key < $0 } ?? true }
        for key in change.omap.keys where isWithin(key) { change.omap[key] = .some(nil) }
        guard let source = change.source, change.hasOldOmap else { return }
        if isWithin(from) { change.omap[from] = .some(nil) }
        var after = from
        while true {
            // Only the keys are kept: the values may not fit into memory.
            let page = host.omap(of: source, after: after, prefix: .empty, limit: ScrubLimits.omapEntries)
            for entry in page.entries where isWithin(entry.key) { change.omap[entry.key] = .some(nil) }
            guard page.isCut, let last = page.entries.last, isWithin(last.key) else { break }
            after = last.key
        }
    }

    /// Subtracts the old metadata from the sums, and adds the new.
    private func updatedDigests(_ change: MetadataChange) -> MetadataDigests {
        var digests = change.digests
        for (name, value) in change.attributes {
            if let source = change.source, let old = host.attribute(name, of: source) {
                digests.attributes &-= MetadataDigest.of(name, old)
            }
            if let value { digests.attributes &+= MetadataDigest.of(name, value) }
        }
        if let source = change.source, change.hasOldOmap {
            for key in change.omap.keys {
                if let old = host.omapValue(of: source, key) { digests.omap &-= MetadataDigest.of(key, old) }
            }
        }
        for (key, value) in change.omap {
            if let value { digests.omap &+= MetadataDigest.of(key, value) }
        }
        return digests
    }
}

/// How operations change an object's metadata.
private struct MetadataChange {
    /// The digests before the change.
    var digests: MetadataDigests
    /// The stored object that the digests describe.
    var source: ObjectID?
    var hasOldOmap = true
    /// New values; nil for what is removed.
    var attributes: [Name: Bytes?] = [:]
    var omap: [Bytes: Bytes?] = [:]
}

extension Transaction.Operation {
    /// True when attributes other than the object's info, or omap entries, may be different afterwards.
    var changesMetadata: Bool {
        switch self {
        case .setAttribute, .removeAttribute, .setOmap, .removeOmap, .removeOmapRange, .clearOmap, .clone, .remove: true
        case .touch, .write, .zero, .truncate, .cloneRange, .setPGKeys, .removePGKeys, .removeGroup: false
        }
    }
}
