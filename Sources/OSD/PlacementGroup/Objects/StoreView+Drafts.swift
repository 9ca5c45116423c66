import ClusterMap
import Protocol
import Storage
import Wire

/// An object as the earlier steps of a request have left it.
extension StoreView {
    func size(in draft: ObjectDraft) -> UInt64 {
        var size = draft.isStored ? size(of: draft.object) ?? 0 : 0
        for operation in draft.operations {
            switch operation {
            case .write(_, let offset, let data): size = max(size, offset + UInt64(data.count))
            case .truncate(_, let newSize): size = newSize
            case .remove: size = 0
            default: break
            }
        }
        return size
    }

    /// The object's bytes in a range, short if it ends earlier; nil when the stored bytes have to be fetched first.
    func data(offset: UInt64, length: UInt64, in execution: Execution) -> Bytes? {
        let draft = execution.draft
        var stored = Bytes.empty
        if draft.isStored, !draft.isRemoved {
            guard let fetched = execution.fetched.first(where: { $0.offset == offset && $0.length == length }) else {
                return nil
            }
            stored = fetched.data
        }
        guard !draft.operations.isEmpty else { return stored }
        let size = size(in: draft)
        var window = stored.array
        window.append(contentsOf: [UInt8](repeating: 0, count: Int(length) - window.count))
        /// The part of the window that a range of the object covers.
        func part(_ start: UInt64, _ end: UInt64) -> Range<Int> {
            let from = min(max(start, offset) - offset, length)
            return Int(from)..<Int(max(from, min(max(end, offset) - offset, length)))
        }
        for operation in draft.operations {
            switch operation {
            case .write(_, let start, let data):
                let range = part(start, start + UInt64(data.count))
                let skipped = Int(offset) + range.lowerBound - Int(start)
                for index in range { window[index] = data[skipped + index - range.lowerBound] }
            case .zero(_, let start, let count):
                for index in part(start, start + count) { window[index] = 0 }
            case .truncate(_, let size):
                for index in part(size, .max) { window[index] = 0 }
            case .remove:
                for index in window.indices { window[index] = 0 }
            default: break
            }
        }
        return Bytes(Array(window.prefix(Int(min(length, size > offset ? size - offset : 0)))))
    }

    func attribute(_ name: Name, in draft: ObjectDraft) -> Bytes? {
        for operation in draft.operations.reversed() {
            switch operation {
            case .setAttribute(_, name, let value): return value
            case .removeAttribute(_, name), .remove: return nil
            default: break
            }
        }
        return draft.isStored ? host.attribute(name, of: draft.object) : nil
    }

    /// All attributes, including the PG's own.
    func attributes(in draft: ObjectDraft) -> [Name: Bytes] {
        var result: [Name: Bytes] = [:]
        if draft.isStored {
            for attribute in host.attributes(of: draft.object) { result[attribute.name] = attribute.value }
        }
        for operation in draft.operations {
            switch operation {
            case .setAttribute(_, let name, let value): result[name] = value
            case .removeAttribute(_, let name): result[name] = nil
            case .remove: result.removeAll()
            default: break
            }
        }
        return result
    }

    func omapValue(in draft: ObjectDraft, _ key: Bytes) -> Bytes? {
        for operation in draft.operations.reversed() {
            switch operation {
            case .setOmap(_, let entries):
                if let entry = entries.last(where: { $0.key == key }) { return entry.value }
            case .removeOmap(_, let keys): if keys.contains(key) { return nil }
            case .removeOmapRange(_, let from, let to): if key >= from, to.map({ key < $0 }) ?? true { return nil }
            case .clearOmap, .remove: return nil
            default: break
            }
        }
        return draft.isStored ? host.omapValue(of: draft.object, key) : nil
    }

    /// Entries with keys after `after` that begin with `prefix`, in order: at most `limit`, and fewer if they are
    /// large.
    func omap(in draft: ObjectDraft, after: Bytes, prefix: Bytes, limit: Int) -> OmapPage {
        guard draft.changesOmap else {
            return draft.isStored
                ? host.omap(of: draft.object, after: after, prefix: prefix, limit: limit)
                : OmapPage([], limit: limit)
        }
        // Stored entries that an operation removes do not count, so the loop reads stored entries until there are
        // enough.
        var (seen, entries, hasMore): (Bytes, [KeyValue], Bool) = (after, [], draft.isStored)
        while hasMore, !OmapPage(entries, limit: limit).isCut {
            let part = host.omap(of: draft.object, after: seen, prefix: prefix, limit: limit)
            entries += part.entries.filter { draft.keepsStoredOmapEntry($0.key) }
            hasMore = part.isCut
            seen = part.entries.last?.key ?? seen
        }
        let end = hasMore ? seen : nil
        let isWanted = { (key: Bytes) in
            key > after && key.array.starts(with: prefix.array) && (end.map { key <= $0 } ?? true)
        }
        var changed: [Bytes: Bytes] = [:]
        for operation in draft.operations {
            switch operation {
            case .setOmap(_, let entries):
                for entry in entries where isWanted(entry.key) { changed[entry.key] = entry.value }
            case .removeOmap(_, let keys): for key in keys { changed[key] = nil }
            case .removeOmapRange(_, let from, let to):
                changed = changed.filter { key, _ in key < from || (to.map { key >= $0 } ?? false) }
            case .clearOmap, .remove: changed.removeAll()
            default: break
            }
        }
        let untouched = entries.filter { changed[$0.key] == nil }
        let all = (untouched + changed.map { KeyValue($0.key, $0.value) }).sorted { $0.key < $1.key }
        var page = OmapPage(all, limit: limit)
        if hasMore { page.isCut = true }
        return page
    }
}

extension ObjectDraft {
    fileprivate var changesOmap: Bool {
        operations.contains { operation in
            switch operation {
            case .setOmap, .removeOmap, .removeOmapRange, .clearOmap, .remove: true
            default: false
            }
        }
    }

    /// False when an operation removes the entry that the store has under this key.
    fileprivate func keepsStoredOmapEntry(_ key: Bytes) -> Bool {
        !operations.contains { operation in
            switch operation {
            case .removeOmap(_, let keys): keys.contains(key)
            case .removeOmapRange(_, let from, let to): key >= from && (to.map { key < $0 } ?? true)
            case .clearOmap, .remove: true
            default: false
            }
        }
    }
}
