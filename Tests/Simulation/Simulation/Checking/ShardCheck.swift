import ClusterMap
import ErasureCode
import PlacementGroup
import Storage
import Wire

/// Checks the shards of a clean PG: each base that a layout names has one on each shard holder, they form valid
/// stripes, and there are no others.
struct ShardCheck {
    let scheme: ErasureScheme
    let shardHolders: [OSDID]
    /// The objects of one copy.
    let objects: [ObjectID: PGCopy.Object]
    let shards: [OSDID: [ObjectID: PGCopy.Object]]

    var problems: [String] {
        var problems: [String] = []
        var expected: [ObjectID: OSDID] = [:]
        for (id, object) in objects.sorted(by: { $0.key < $1.key }) {
            guard let value = object.attributes.first(where: { $0.name == ObjectLayout.attribute })?.value else {
                continue
            }
            guard let summary = try? ObjectLayout.Summary(decoding: value) else {
                return ["\(id): its layout cannot be read"]
            }
            guard let base = summary.base else { continue }
            let names = shardHolders.indices.map { ShardID(id, base, position: $0).stored }
            expected.merge(zip(names, shardHolders)) { $1 }
            let found = zip(shardHolders, names).compactMap { shards[$0]?[$1] }
            if found.count < shardHolders.count {
                problems.append("base \(base) of \(id) has \(found.count) shards on \(shardHolders)")
            } else if !isConsistent(found) {
                problems.append("the shards of base \(base) of \(id) do not belong together")
            }
        }
        for (osd, stored) in shards.sorted(by: { $0.key < $1.key }) {
            for id in stored.keys.sorted() where expected[id] != osd {
                problems.append("\(osd) still has \(ShardID(stored: id).map(\.description) ?? "\(id)")")
            }
        }
        return problems
    }

    private func isConsistent(_ found: [PGCopy.Object]) -> Bool {
        guard found.allSatisfy({ $0.attributes == found[0].attributes }),
            let table = try? ChunkChecksums(decoding: found[0].attributes.first?.value ?? .empty)
        else { return false }
        let length = max(1, found.map(\.data.count).max() ?? 0)
        let data = found.map { Bytes($0.data.array + repeatElement(0, count: length - $0.data.count)) }
        let code = ErasureCode(dataShards: scheme.dataShards, parityShards: scheme.parityShards)
        return code.parity(of: Array(data.prefix(scheme.dataShards))) == Array(data.dropFirst(scheme.dataShards))
            && found.indices.allSatisfy { table.matches(found[$0].data, stripes: 0..<table.stripeCount, at: $0) }
    }
}
