import CSIVolumes
import Protocol
import RADOS
import RBD
import Storage
import Wire

/// Hints that spare the controller a search: which other pools and namespaces have volumes, and which volume has the
/// snapshot of a name. They are keys in the image directory of the controller's own pool.
///
/// A hint is written before the thing that it points to, and removed after it. Only image headers say what exists.
struct VolumeIndex: Sendable {
    private static let (placePrefix, snapshotPrefix) = ("nacre_csi_place_", "nacre_csi_snapshot_")

    let cluster: any VolumeCluster
    let home: ImageStore

    func addPlace(of store: ImageStore) async throws {
        guard store.poolID != home.poolID || store.namespace != home.namespace else { return }
        let place = ImagePlace(pool: store.poolID, namespace: store.namespace, id: "")
        try await set(
            Self.placePrefix + "\(place.pool.rawValue)_\(place.namespace)", .encoding { place.encode(into: &$0) })
    }

    /// All pools and namespaces that may have volumes.
    func places() async throws -> [ImageStore] {
        var places = [home]
        for value in try await values(Self.placePrefix) {
            var reader = ByteReader(value)
            let place = try ImagePlace(from: &reader)
            if let store = try await cluster.store(ofPoolID: place.pool, namespace: place.namespace) {
                places.append(store)
            }
        }
        return places
    }

    /// The snapshot that was last requested under the same name as `id`.
    func snapshot(namedLike id: SnapshotID) async throws -> SnapshotID? {
        try await values(Self.snapshotPrefix + id.nameDigest).first.flatMap { SnapshotID(String($0)) }
    }

    func add(_ id: SnapshotID) async throws { try await set(Self.snapshotPrefix + id.nameDigest, Bytes("\(id)")) }

    func remove(_ id: SnapshotID) async throws {
        let key = Bytes(Self.snapshotPrefix + id.nameDigest)
        _ = try await home.performGuarded(
            [.compareOmap(key: key, expected: Bytes("\(id)")), .removeOmap(keys: [key])], on: ImageNaming.directory, "")
    }

    private func set(_ key: String, _ value: Bytes) async throws {
        try await home.perform(
            [.create(exclusive: false), .setOmap(entries: [KeyValue(Bytes(key), value)])], on: ImageNaming.directory, ""
        )
    }

    private func values(_ prefix: String) async throws -> [Bytes] {
        try await home.entries(of: ImageNaming.directory, prefix: Bytes(prefix), "pool '\(home.pool.name)'") {
            $0.value
        }
    }
}
