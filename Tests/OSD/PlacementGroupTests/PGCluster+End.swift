import PlacementGroup
import Protocol
import Testing
import Wire

/// The checks at the end of a simulation.
extension PGCluster {
    /// Checks that every PG is clean, and that all copies are equal and have the acknowledged writes.
    func checkEnd(seed: UInt64) {
        for pg in pgs {
            #expect(
                isClean(pg),
                "seed \(seed): \(hosts.map { $0.pgs[Int(pg.seed)].summary }.joined(separator: "\n"))")
            let acting = epochs[epochs.count - 1].placement(pg).acting
            let contents = acting.map { osd in
                hosts[Int(osd.rawValue)].store.durable.objects.filter { pool.group(ofHash: $0.key.hash) == pg }
            }
            for content in contents.dropFirst() {
                #expect(content == contents[0], "copies of \(pg) differ, seed \(seed)")
            }
            for object in contents[0].keys where level.supports(.deltaTransfers) {
                let extents = acting.map { hosts[Int($0.rawValue)].extents(of: object, offset: 0, length: 1 << 20) }
                #expect(Set(extents).count == 1, "the holes of \(object) differ, seed \(seed)")
            }
            for (object, value) in acknowledged where pool.group(ofHash: object.hash) == pg {
                guard value != 0 else {
                    #expect(contents.first?[object] == nil, "\(object) was removed, seed \(seed)")
                    continue
                }
                let data = contents.first?[object]?.data ?? []
                var reader = ByteReader(Bytes(data))
                #expect((try? reader.readU64()) == value, "\(object) at the end, seed \(seed)")
            }
        }
    }
}
