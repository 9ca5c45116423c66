import Protocol
import RADOS
import Storage
import Wire

/// Frees the data that nobody can read in deleted parents: the images that are in the trash only for their snapshots
/// and clones.
///
/// Such an image first becomes final (`FinalDeletion`), and then loses data (`UnreadableData`). Each step can be
/// repeated after a crash, and several clients may do this at once.
package struct DeletedParents: Sendable {
    private let store: ImageStore

    package init(_ store: ImageStore) { self.store = store }

    /// Works on these images, and returns the errors. Leaves an image alone unless it is a deleted parent.
    package func reclaim(_ ids: [String]) async -> [RBDError] {
        var (marked, failures) = ([String](), [RBDError]())
        // Mark all first, because the head of an unmarked image reads from its ancestors.
        for id in ids where !Task.isCancelled {
            do throws(RBDError) { if try await FinalDeletion(store).mark(id) { marked.append(id) } } catch {
                failures.append(error)
            }
        }
        var cache = ImageReaders.Cache()
        for id in marked where !Task.isCancelled {
            do throws(RBDError) { try await freeIfDue(id, &cache) } catch { failures.append(error) }
        }
        return failures
    }

    /// Works on the parent of a removed clone and on its ancestors, as far as they are deleted and have few clones.
    func reclaim(from parent: ImageParent) async throws(RBDError) {
        var (next, cache): (ImageParent?, ImageReaders.Cache) = (parent, [:])
        for _ in 0..<ImageLimits.depth {
            guard let link = next else { return }
            let there = DeletedParents(try await store.neighbour(link.pool, link.namespace, for: link.id))
            guard try await there.hasFewClones(link.id), try await FinalDeletion(there.store).mark(link.id) else {
                return
            }
            try await there.freeIfDue(link.id, &cache)
            next = try await there.store.header(of: link.id, Name(link.id))?.parents.first
        }
    }

    private func hasFewClones(_ id: String) async throws(RBDError) -> Bool {
        let step = ObjectOperation.listOmap(
            after: .empty, prefix: ImageNaming.children(of: nil), limit: ImageLimits.reclaimSiblings)
        return try await store.queryIfExists([step], on: ImageNaming.header(id), Name(id), "its clones") {
            try !OmapPage(decoding: $0.first ?? .empty).hasMore
        } ?? false
    }

    private func freeIfDue(_ id: String, _ cache: inout ImageReaders.Cache) async throws(RBDError) {
        let (header, name) = (ImageNaming.header(id), Name(id))
        let records = try await store.entries(
            of: header, prefix: ImageNaming.reclaimed, "image '\(store.displayName(name))'"
        ) { try? ReclaimRecord(decoding: $0.value) }
        let last = records.first ?? nil
        guard last != .finished, let readers = try await ImageReaders.load(id, name, in: store, &cache),
            readers.info.header.formerSize != nil, last?.isOutdated(for: readers, at: store.now()) ?? true,
            let summary = try await UnreadableData(of: readers, in: store).free()
        else { return }
        let record = KeyValue(ImageNaming.reclaimed, ReclaimRecord(summary, readers, at: store.now()).encoded)
        _ = try await store.performGuarded([.assertExists, .setOmap(entries: [record])], on: header, name)
    }
}
