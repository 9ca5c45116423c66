import ObjectStore
import PlacementGroup
import Protocol
import Storage
import Wire

/// Compares the answers of a store's index of images with a listing of all its objects.
enum IndexRule {
    private static let prefix = Bytes("rbd_data.1.")

    /// Asks for the changes since each snapshot that an object of the copy knows, in small pages.
    static func problems(
        of copy: PGCopy, in range: ObjectRange, _ store: ObjectStore<SimulatedDevice, SimulatedKeys>
    ) throws -> [String] {
        var sequences: [ObjectID: SnapID] = [:]
        for (id, object) in copy.objects where id.snap == .head && id.name.bytes.starts(with: prefix.array) {
            let set = object.attributes.first { $0.name == FlatWrite.snapshotsAttribute }
            sequences[id] = try set.map { try SnapSet(decoding: $0.value).sequence } ?? SnapID.none
        }
        var problems: [String] = []
        for since in Set(sequences.values).union([.none]).sorted() {
            var (query, listed) = (ObjectQuery(range, prefix: prefix, limit: 2, changedSince: since), Set<ObjectID>())
            repeat {
                let page = try store.list(query)
                listed.formUnion(page.objects)
                query.after = page.last
            } while query.after != nil
            let missed = sequences.filter { $0.value >= since && !listed.contains($0.key) }.keys
            problems += missed.sorted().map { "the changes since snapshot \(since) lack \($0)" }
            problems += listed.filter { copy.objects[$0] == nil }.sorted().map { "the index lists the absent \($0)" }
        }
        return problems
    }
}
