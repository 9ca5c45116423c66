import CSIVolumes
import GRPC
import Protocol
import RBD
import Wire

/// The controller's background work. It flattens deep clones, one at a time.
///
/// Its queue is only in memory. A sweep over all volumes fills it again after a restart. The sweep also removes deleted
/// volumes and hidden snapshots that did not go with their last dependent, for example because they were open. From
/// the deleted volumes that must stay, it frees the data that nobody can read.
package actor VolumeMaintenance {
    private let index: VolumeIndex
    private let log: @Sendable (String) -> Void
    private var queue: [(store: ImageStore, id: String)] = []
    private var running: (id: String, task: Task<Void, any Error>)?
    private var secondsUntilSweep = 0

    init(index: VolumeIndex, log: @escaping @Sendable (String) -> Void) { (self.index, self.log) = (index, log) }

    /// Works until the task is cancelled.
    func run() async {
        repeat {
            secondsUntilSweep -= 1
            if secondsUntilSweep <= 0 { await sweep() }
            await flattenQueued()
        } while (try? await Task.sleep(for: .seconds(1))) != nil
    }

    // MARK: Flattening

    /// Keeps the chain of a new volume's ancestors short.
    func limitDepth(of info: ImageInfo, in store: ImageStore) async throws {
        do throws(RBDError) {
            let depth = try await Self.depth(of: info, in: store)
            if depth >= VolumeLimits.immediateFlattenDepth {
                await stopFlattening(info.id)
                try await Self.flatten(info.id, in: store)
            } else if depth >= VolumeLimits.backgroundFlattenDepth {
                enqueue(info.id, in: store)
                try await enqueueParent(of: info, in: store)
            }
        } catch {
            // The volume exists, so the caller must not give up.
            throw RPCError(.unavailable, error.description)
        }
    }

    /// Ends the work on an image, which would keep it from being deleted.
    func stopFlattening(_ id: String) async {
        queue.removeAll { $0.id == id }
        guard let running, running.id == id else { return }
        running.task.cancel()
        _ = await running.task.result
    }

    package func flattenQueued() async {
        while !queue.isEmpty, !Task.isCancelled {
            let (store, id) = queue.removeFirst()
            let task = Task { try await Self.flatten(id, in: store) }
            running = (id, task)
            let result = await withTaskCancellationHandler {
                await task.result
            } onCancel: {
                task.cancel()
            }
            running = nil
            if case .failure(let error) = result, !task.isCancelled { retryLater("flattening", error) }
        }
    }

    private func enqueue(_ id: String, in store: ImageStore) {
        if !queue.contains(where: { $0.id == id }) { queue.append((store, id)) }
    }

    /// Flattening the source too keeps the restores of its later snapshots thin.
    private func enqueueParent(of info: ImageInfo, in store: ImageStore) async throws(RBDError) {
        guard let link = info.header.parent,
            let parent = try await store.image(
                at: ImagePlace(pool: link.pool, namespace: link.namespace, id: link.id)),
            try await ImageMetadata(parent.store).annotation(VolumeCreation.annotation, ofID: link.id, parent.info.name)
                != nil
        else { return }
        enqueue(link.id, in: parent.store)
    }

    /// The number of ancestors. A flatten that lacks only its last steps counts as urgent.
    private static func depth(of info: ImageInfo, in store: ImageStore) async throws(RBDError) -> Int {
        info.header.flattened != nil ? .max : try await store.ancestors(from: info.header.parent, info.name).count
    }

    private static func flatten(_ id: String, in store: ImageStore) async throws(RBDError) {
        guard let name = try await store.name(of: id), let header = try await store.header(of: id, name),
            header.parent != nil || header.flattened != nil
        else { return }
        try await CloneFlattener(store.pinned(name, toID: id)).flatten(name)
    }

    // MARK: Sweeping

    package func sweep() async {
        secondsUntilSweep = VolumeLimits.sweepSeconds
        do {
            for store in try await index.places() {
                do { try await sweep(store) } catch { retryLater("sweeping", error) }
            }
        } catch { retryLater("sweeping", error) }
    }

    private func sweep(_ store: ImageStore) async throws {
        let deleted = try await ImageTrash(store).listEntries().filter(\.entry.isKeptForDependents).map {
            ($0.entry.name, $0.id, true)
        }
        let named = try await store.identities().map { ($0.name, $0.id, false) }
        for (name, id, isDeleted) in deleted + named where !Task.isCancelled {
            do throws(RBDError) {
                if isDeleted { try await VolumeImages(store).finishDeletion(ofID: id) }
                guard let header = try await store.header(of: id, name), header.attachments.areRequired,
                    header.move == nil
                else { continue }
                let info = ImageInfo(name: name, id: id, header: header)
                if !header.snapshots.isEmpty {
                    try await VolumeImages(store).removeStaleSnapshots(of: info)
                    try await VolumeImages(store).removeUnusedSnapshots(of: info)
                }
                if !isDeleted, try await Self.depth(of: info, in: store) >= VolumeLimits.backgroundFlattenDepth,
                    try await ImageMetadata(store).annotation(VolumeCreation.annotation, ofID: id, name) != nil
                {
                    enqueue(id, in: store)
                }
            } catch { retryLater("sweeping", error) }
        }
        for error in await DeletedParents(store).reclaim(deleted.map(\.1)) { retryLater("freeing space", error) }
    }

    private func retryLater(_ work: String, _ error: any Error) {
        secondsUntilSweep = min(secondsUntilSweep, VolumeLimits.retrySeconds)
        log("\(work) will be tried again: \(error)")
    }
}
