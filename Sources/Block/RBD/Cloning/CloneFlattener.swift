import Protocol
import RADOS
import Storage
import Synchronization
import Tasks
import Wire

/// Copies a parent's data into a clone, for a flatten or a shrink. The clone may be in use, because no step changes its
/// visible contents.
package struct CloneFlattener: Sendable {
    private let store: ImageStore
    private var clients: ImageClients { ImageClients(store) }

    package init(_ store: ImageStore) { self.store = store }

    /// Copies all data that a clone shows of its parent, while the clone is in use.
    ///
    /// 1. Blocks that the image does not have are copied in the same way as for a write, so the image reads the same
    ///    after each step.
    /// 2. The header says that the image was flattened instead of naming its parent. The command waits for all clients
    ///    that have the image open. Until then, some clients look in the parent for each block that is not marked as
    ///    the image's own, so the others continue to mark what they write. Clients whose watches have expired are
    ///    blocklisted.
    /// 3. The header drops the parent, and the parent drops the image as a child, unless older snapshots still refer to
    ///    it. With `deep-flatten`, none does: they got their data when the image did, or before it was made smaller.
    ///
    /// During the copy, the command lends its `ChangeLease` from time to time, so that the image can get snapshots,
    /// another size or another name. After a crash, the repeated command continues.
    package func flatten(_ name: Name, progress: Progress? = nil) async throws(RBDError) {
        var seen = try await store.info(name)
        // Ceph clients cannot remove the hidden snapshots of a block-level clone, and these would keep it a clone.
        if !seen.header.hasWholeObjects, !seen.header.snapshots.isEmpty {
            do throws(RBDError) { try await ImageSnapshots(store).removeUnusedHiddenSnapshots(seen.id, name) } catch {
                guard error.errno == Errno.busy else { throw error }
            }
            seen = try await reload(seen)
        }
        try requireParent(seen)
        let copy = try await copyUp(of: seen)
        try await store.withLease(on: seen) { lease throws(RBDError) in
            var info = try await reload(seen)
            try requireParent(info)
            if let copy { try await copyUp(copy, &info, lease, progress) }
            let parents = info.header.parents
            if let parent = info.header.parent {
                let steps: [ObjectOperation] = [
                    .assertExists, lease.guardStep,
                    .compareOmap(key: ImageNaming.parent, expected: parent.encoded),
                    .removeOmap(keys: [ImageNaming.parent]),
                    .setOmap(entries: [KeyValue(ImageNaming.flattened, parent.encoded)]),
                ]
                try await store.performUncontended(steps, on: info.headerObject, name)
                info.header.parent = nil
            }
            if info.header.flattensDeeply { try await detachSnapshots(of: info, lease) }
            let silent = try await clients.notifyWriters(
                of: info, for: lease, nil,
                undone:
                    "image '\(store.displayName(name))' has all its data, but still keeps its parent: repeat the command"
            )
            try await clients.blocklistAllowingReopen(silent, of: info, for: lease)
            let last = try await removeBlockOwnership(of: reload(info), lease)
            try await lease.end(after: [.removeOmap(keys: [ImageNaming.flattened])] + last)
            try await ImageClones(store).detachFromParent(parents, info.id, name)
            progress?(1, 1)
        }
    }

    /// Removes the parent from the entries of all snapshots. Other commands may protect or remove one meanwhile.
    private func detachSnapshots(of info: ImageInfo, _ lease: ChangeLease) async throws(RBDError) {
        for _ in 0..<ImageLimits.attempts {
            let attached = try await reload(info).header.snapshots.filter { $0.parent != nil && !$0.isBeingRemoved }
            if attached.isEmpty { return }
            for snapshot in attached {
                var detached = snapshot
                detached.parent = nil
                let steps: [ObjectOperation] = .swap(snapshot, to: detached, after: [lease.guardStep])
                try await lease.renewIfDue(info.name)
                _ = try await store.performGuarded(steps, on: info.headerObject, info.name)
            }
        }
        throw .contended(store.displayName(info.name))
    }

    /// Before a clone shrinks, copies up the parent data that only the clone's snapshots will still inherit. A later
    /// flatten would not reach that data, and Ceph clients rely on the copy.
    func copyUpBeforeShrinking(to size: ByteCount, of info: ImageInfo, _ lease: ChangeLease) async throws(RBDError) {
        guard info.header.hasWholeObjects, let overlap = info.header.parent?.overlap.rawValue, size.rawValue < overlap,
            !info.header.overlaps.isEmpty, let copy = try await copyUp(of: info)
        else { return }
        let (layout, dataStore) = (info.header.layout, try await store.usingDataPool(info.header, info.name))
        let truncated = copy.numbers.filter {
            layout.bytes(of: $0, before: size.rawValue) < layout.bytes(of: $0, before: overlap)
        }
        _ = try await truncated.concurrentMap { number throws(RBDError) in
            try await lease.renewIfDue(info.name)
            try await CloneFlattener(dataStore).copyUp(number, upTo: overlap, from: copy.reader, info, lease)
        }
    }

    /// Turns an image that has all its data into a plain image, for Ceph clients too, by removing the own-block
    /// attributes of its objects. An image with snapshots stays a clone, because they refer to the parent. Returns the
    /// steps that update the header.
    private func removeBlockOwnership(of info: ImageInfo, _ lease: ChangeLease) async throws(RBDError)
        -> [ObjectOperation]
    {
        let header = info.header
        guard header.snapshots.isEmpty, header.parent == nil else { return [] }
        // Skip this step while clients have the image open, because they keep marking blocks as owned. A later flatten
        // of the closed image removes the attributes.
        guard try await !clients.openHandles(of: info).contains(where: { $0.watcher != nil }) else { return [] }
        if !header.hasWholeObjects {
            let dataStore = try await store.usingDataPool(header, info.name)
            try await DataObjects(dataStore).forEachPart(info.name, nil) { part throws(RBDError) in
                try await DataObjects(dataStore).forEachObject(prefix: header.objectPrefix, in: part, info.name, nil) {
                    object throws(RBDError) in
                    try await lease.renewIfDue(info.name)
                    _ = try await dataStore.performGuarded(
                        [.assertExists, .removeAttribute(name: OwnBlocks.attribute)], on: object, info.name)
                }
            }
        }
        let features = header.features & ~(ImageFeature.cloneBits | ImageFeature.wholeObjectCloneBits)
        return [.setOmap(entries: [KeyValue(ImageNaming.features, ImageNaming.number(features))])]
    }

    private func requireParent(_ info: ImageInfo) throws(RBDError) {
        let isClone = info.header.parent != nil || info.header.flattened != nil
        guard !isClone, info.header.hasWholeObjects || !info.header.snapshots.isEmpty else { return }
        throw .invalid("image '\(store.displayName(info.name))' has no parent: there is nothing to flatten")
    }

    /// The current state of the image, whatever its name is. Throws EBUSY when it was rolled back since, or has another parent.
    private func reload(_ seen: ImageInfo) async throws(RBDError) -> ImageInfo {
        guard let header = try await store.header(of: seen.id, seen.name), !header.isBeingRemoved else {
            throw .notFound(store.displayName(seen.name))
        }
        let isSame =
            if let now = header.parent, let before = seen.header.parent { now.isSame(as: before) } else { true }
        guard isSame, header.lastRollback == seen.header.lastRollback else {
            throw .contended(store.displayName(seen.name))
        }
        return ImageInfo(name: try await store.name(of: seen.id) ?? seen.name, id: seen.id, header: header)
    }

    /// The data to copy from the layers below.
    private struct CopyUp: Sendable {
        var reader: LayerReader
        /// The numbers of the image's objects that inherit data from these layers.
        var numbers: [UInt64]
    }

    private func copyUp(of info: ImageInfo) async throws(RBDError) -> CopyUp? {
        guard let parent = info.header.parent else { return nil }
        let layers = try await store.layers(from: parent, info.name)
        let reader: LayerReader
        do { reader = try await store.reader(of: layers) } catch { throw RBDError(error, store.displayName(info.name)) }
        return CopyUp(reader: reader, numbers: try await objects(showing: layers, parent.overlap.rawValue, info))
    }

    /// Copies the data that the image inherits from its parent. The cost depends on the amount of data in the layers
    /// below, not on the size of the image. On return, `info` holds the image's final state.
    private func copyUp(
        _ copy: CopyUp, _ info: inout ImageInfo, _ lease: ChangeLease, _ progress: Progress?
    ) async throws(RBDError) {
        let batchSize = Int(max(1, min(1024, ImageLimits.flattenBatchBytes / info.header.objectSize)))
        var (done, began) = (0, store.now())
        while done < copy.numbers.count {
            if store.now().seconds &- began.seconds > ImageLimits.leaseYieldSeconds {
                began = try await lease.lend(info)
                info = try await reload(info)
            }
            // Another command has flattened the image.
            guard let parent = info.header.parent else { return }
            let (dataStore, seen, before) = (try await store.usingDataPool(info.header, info.name), info, done)
            let numbers = Array(copy.numbers[done..<min(done + batchSize, copy.numbers.count)])
            _ = try await numbers.concurrentMap(progress: {
                progress?(UInt64(before + $0), UInt64(copy.numbers.count) + 1)
            }
            ) { number throws(RBDError) in
                try await CloneFlattener(dataStore).copyUp(
                    number, upTo: parent.overlap.rawValue, from: copy.reader, seen, lease)
            }
            done += numbers.count
        }
    }

    /// The numbers of the image's objects that inherit data from objects in the layers below.
    private func objects(
        showing layers: [ImageLayer], _ overlap: UInt64, _ info: ImageInfo
    ) async throws(RBDError) -> [UInt64] {
        let found = Mutex<Set<UInt64>>([])
        var overlap = overlap
        for layer in layers {
            let there = try await store.neighbour(layer.pool, layer.namespace, for: store.displayName(info.name))
            let (end, layout) = (overlap, info.header.layout)
            try await DataObjects(there).forEachPart(info.name, nil) { part throws(RBDError) in
                try await DataObjects(there).forEachObject(
                    prefix: String(decoding: layer.prefix, as: UTF8.self), in: part, info.name, nil,
                    .existing(at: layer.snap)
                ) { object throws(RBDError) in
                    guard let number = ImageNaming.number(of: object, prefix: layer.prefix) else { return }
                    let part = 0..<layer.layout.bytes(of: number, before: end)
                    for range in layer.layout.ranges(of: part, in: number) {
                        found.withLock { $0.formUnion(layout.objects(of: range)) }
                    }
                }
            }
            overlap = min(overlap, layer.overlap)
        }
        return found.withLock { $0.sorted() }
    }

    /// Copies the blocks that one object of the image lacks, in pieces that fit into a request.
    private func copyUp(
        _ number: UInt64, upTo overlap: UInt64, from reader: LayerReader, _ info: ImageInfo, _ lease: ChangeLease
    ) async throws(RBDError) {
        let layout = info.header.layout
        let object = ImageNaming.dataObject(prefix: Array(info.header.objectPrefix.utf8), number: number)
        let end = layout.bytes(of: number, before: overlap)
        if info.header.hasWholeObjects {
            return try await copyUpWholeObject(number, object, end, from: reader, info, lease)
        }
        let own = try await DataObjects(store).readOwnBlocks(object, info.name)
        for run in own.segments(in: 0..<end) where !run.isOwn {
            var start = run.range.lowerBound
            while start < run.range.upperBound {
                let stop = min(run.range.upperBound, start + ImageLimits.copiedBytes)
                try await lease.renewIfDue(info.name)
                var pieces: [(offset: UInt64, data: Bytes)] = []
                for range in layout.ranges(of: start..<stop, in: number) {
                    do { pieces += try await reader.read(range) } catch {
                        throw RBDError(error, store.displayName(info.name))
                    }
                }
                let data = LayerPieces.join(
                    pieces.map { (layout.locate(of: $0.offset).offset, $0.data) }, in: start..<stop)
                // An all-zero block is skipped, because the image reads as zeros without it.
                if !data.isAllZero {
                    try await store.perform(
                        [BlockOwnership.take(0..<0, filling: [.init(offset: start, data: data)])], on: object,
                        info.name, in: SnapshotScope(context: info.header.context))
                }
                start = stop
            }
        }
    }

    /// Copies up an object of a whole-object clone. One request writes all of the parent's data, unless another client
    /// was faster.
    private func copyUpWholeObject(
        _ number: UInt64, _ object: ObjectName, _ end: UInt64, from reader: LayerReader, _ info: ImageInfo,
        _ lease: ChangeLease
    ) async throws(RBDError) {
        guard try await DataObjects(store).readOwnBlocks(object, info.name) == .none else { return }
        let layout = info.header.layout
        var pieces: [(offset: UInt64, data: Bytes)] = []
        for range in layout.ranges(of: 0..<end, in: number) {
            do { pieces += try await reader.read(range) } catch { throw RBDError(error, store.displayName(info.name)) }
        }
        let parent = pieces.map { (offset: layout.locate(of: $0.offset).offset, data: $0.data) }
        let steps = [.create(exclusive: true)] + LayerPieces.writes(parent, in: 0..<end)
        // If the parent has only zeros here, a missing object reads the same.
        guard steps.count > 1 else { return }
        try await lease.renewIfDue(info.name)
        _ = try await store.performGuarded(
            steps, on: object, info.name, failing: Errno.exists,
            in: SnapshotScope(context: info.header.copyUpContext(of: number)))
    }

    /// The operations that zero an object from offset `inside` on, where the image ends. A partly truncated block is
    /// marked as owned. Otherwise, its tail would read from the parent after the image grows. In a striped image, only
    /// one object is truncated within a block.
    func truncationSteps(_ info: ImageInfo, at inside: UInt64) async throws(RBDError) -> [ObjectOperation] {
        let header = info.header
        // Ceph's `deep cp` fails on an object that is longer than its part of the image.
        guard let parent = header.parent, !header.hasWholeObjects else { return [.truncate(size: inside)] }
        let zero = ObjectOperation.zero(offset: inside, length: header.objectSize - inside)
        let (end, block) = (header.size.rawValue, OwnBlocks.block)
        guard end < parent.overlap.rawValue, inside % block != 0 else { return [zero] }
        let range = end / block * block..<min(parent.overlap.rawValue, end / block * block + block)
        let layers = try await store.layers(from: parent, info.name)
        do throws(RADOSError) {
            let pieces = try await store.reader(of: layers).read(range)
            let start = inside / block * block
            let filling = BlockOwnership.Filling(offset: start, data: LayerPieces.join(pieces, in: range))
            return [BlockOwnership.take(inside..<start + block, filling: [filling]), zero]
        } catch { throw RBDError(error, store.displayName(info.name)) }
    }
}
