import Wire

extension CRUSHMap {
    /// The OSDs in a bucket, or the OSD itself.
    package func osds(below item: ItemID) -> Set<OSDID> {
        if let osd = item.osd { return [osd] }
        var (found, seen, next) = (Set<OSDID>(), Set([item]), [item])
        while let id = next.popLast() {
            for child in bucket(id)?.items ?? [] where seen.insert(child.id).inserted {
                if let osd = child.id.osd { found.insert(osd) } else { next.append(child.id) }
            }
        }
        return found
    }

    /// The buckets above an item, from the bottom up. If an item has several parents, the first is used.
    package func ancestors(of item: ItemID) -> [Bucket] {
        parents(of: item).first.map { [$0] + ancestors(of: $0.id) } ?? []
    }
}
