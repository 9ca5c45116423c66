import Protocol
import RADOS
import Storage
import Wire

/// Lists the images of a namespace that are being rolled back, so that gateways find an interrupted rollback without
/// reading every header. An entry is written before the header's mark, and removed after it. Only the mark counts.
struct RollbackIndex: Sendable {
    private static let prefix = "nacre_rollback_"

    private let store: ImageStore

    init(_ store: ImageStore) { self.store = store }

    /// Call this under the image's lease.
    func add(_ info: ImageInfo, _ lease: ChangeLease) async throws(RBDError) {
        guard await store.pool.level.supports(.rollbackIndex) else { return }
        let entry = KeyValue(Bytes(Self.prefix + info.id), lease.value)
        try await store.perform([.setOmap(entries: [entry])], on: ImageNaming.directory, info.name)
    }

    /// Leaves the entry of a later rollback alone.
    func remove(_ id: String, addedUnder lease: Bytes) async throws(RBDError) {
        let key = Bytes(Self.prefix + id)
        _ = try await store.performGuarded(
            [.compareOmap(key: key, expected: lease), .removeOmap(keys: [key])], on: ImageNaming.directory, Name(id))
    }

    /// Returns a warning for each image whose rollback was interrupted. Removes stale entries from the index.
    func interrupted() async throws(RBDError) -> [String] {
        var lines: [String] = []
        for entry in try await store.entries(
            of: ImageNaming.directory, prefix: Bytes(Self.prefix), "the directory", { $0 })
        {
            let id = String(String(entry.key).dropFirst(Self.prefix.count))
            // A command that has ended changes nothing any more, so the header is read afterwards.
            let watchers = try await store.watchers(ofHeader: id, Name(id))
            guard !watchers.contains(where: { ChangeLease.value($0.client, $0.cookie) == entry.value }) else {
                continue
            }
            guard let header = try await store.header(of: id, Name(id)), header.rollingBack != nil else {
                try await remove(id, addedUnder: entry.value)
                continue
            }
            guard let name = try await store.name(of: id),
                let rollback = UnfinishedRollback(of: ImageInfo(name: name, id: id, header: header), in: store)
            else { continue }
            lines.append(
                "image '\(store.displayName(name))' is half rolled back: run `\(rollback.command)`"
            )
        }
        return lines
    }
}
