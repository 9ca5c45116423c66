import Glibc
import Protocol
import RADOS
import RBD
import Storage
import Wire

/// Moves the images of a pool or a namespace from Ceph to Nacre. Each run continues the earlier ones.
package struct PoolMove: Sendable {
    package struct Options: Sendable {
        /// Empty for all.
        package var images: [Name] = []
        package var isLastRun = false
        /// Replaces the data pools of the sources.
        package var dataPool: Name?
        /// Whether a clone becomes an independent image if its parent has not moved.
        package var flattens = false
        package var bytesPerSecond: UInt64?

        package init() {}
    }

    package enum State: String, Codable, Sendable {
        /// The copy has caught up, but cannot be opened yet.
        case copied
        case moved
        case cancelled
    }

    /// Runs a long step with this title, and shows its progress.
    package typealias Step = @Sendable (String, (Progress?) async throws -> Void) async throws -> Void

    private let source: CephPool
    private let cluster: Cluster
    private let pool: RADOSPool
    /// The name of `pool`, without its namespace.
    private let targetPool: Name
    private let options: Options
    private let pacer: Pacer
    private let step: Step
    private let notice: @Sendable (String) -> Void
    private var store: ImageStore { ImageStore(pool: pool) }

    /// One move for the pool and for each of its namespaces, unless the place is a namespace or images are named.
    package static func all(
        from place: PoolSpec, of ceph: CephCluster, to target: PoolSpec, of cluster: Cluster, _ options: Options,
        step: @escaping Step, notice: @escaping @Sendable (String) -> Void
    ) async throws -> [PoolMove] {
        guard try await cluster.map().cluster.description != ceph.id else {
            throw RBDError.invalid("--ceph-conf leads to this cluster itself: give the file of the old cluster")
        }
        let first = try await ceph.pool(place)
        var pairs = [(first, target)]
        if place.namespace.isEmpty, target.namespace.isEmpty, options.images.isEmpty {
            for name in try await first.namespaces() {
                pairs.append(
                    (
                        try await ceph.pool(PoolSpec(pool: place.pool, namespace: name)),
                        PoolSpec(pool: target.pool, namespace: name)
                    ))
            }
        }
        let (namespaces, pacer) = (
            Namespaces(pool: try await cluster.pool(named: target.pool)), Pacer(bytesPerSecond: options.bytesPerSecond)
        )
        var moves: [PoolMove] = []
        for (source, target) in pairs {
            let pool = try await cluster.pool(target)
            if !target.namespace.isEmpty, try await !namespaces.list().contains(target.namespace) {
                try await namespaces.create(target.namespace, inside: pool)
            }
            moves.append(
                PoolMove(
                    source: source, cluster: cluster, pool: pool, targetPool: target.pool, options: options,
                    pacer: pacer, step: step,
                    notice: notice))
        }
        return moves
    }

    /// Calls `report` for each image. One that fails does not stop the others.
    package func run(cancels: Bool, report: (String, Result<State, any Error>) -> Void) async throws {
        var copies = try await MovedImage.all(in: store)
        let images = try await selectImages(copies, withParents: !cancels)
        for image in cancels ? images.reversed() : images {
            do {
                let state = cancels ? try await cancel(image, copies[image.origin]) : try await move(image, &copies)
                if let state { report(store.displayName(image.name), .success(state)) }
            } catch {
                try Task.checkCancellation()
                report(store.displayName(image.name), .failure(error))
            }
        }
        let (origins, prefix) = (
            Set(images.map(\.origin)), String(SourceImage.origin(of: "", in: source.place, of: source.cluster))
        )
        for copy in copies.values
        where options.images.isEmpty && !copy.isComplete && !origins.contains(copy.origin)
            && String(copy.origin).hasPrefix(prefix)
        {
            notice("the source of '\(store.displayName(copy.info.name))' is gone: remove its copy with 'nacre rbd rm'")
        }
    }

    /// The chosen images, each after its parent.
    private func selectImages(_ copies: [Bytes: MovedImage], withParents: Bool) async throws -> [SourceImage] {
        var all: [String: SourceImage] = [:]
        for (id, name) in try await source.images() {
            let hasCopy = copies[SourceImage.origin(of: id, in: source.place, of: source.cluster)] != nil
            let isRenamed =
                hasCopy && name.text.hasSuffix(MoveNaming.movedEnding)
                && copies[SourceImage.origin(of: id, in: source.place, of: source.cluster)]?.info.name != name
            let own = isRenamed ? Name(String(name.text.dropLast(MoveNaming.movedEnding.count))) : name
            all[id] = SourceImage(pool: source, id: id, name: own, isRenamed: isRenamed)
        }
        if let missing = Set(options.images).subtracting(all.values.map(\.name)).min() {
            throw RBDError(errno: ENOENT, "Ceph has no image '\(source.place)/\(ImageSpec.displayName(missing))'")
        }
        let chosen = all.values.filter { options.images.isEmpty || options.images.contains($0.name) }
        var (ordered, seen, ids) = ([SourceImage](), Set<String>(), Set(chosen.map(\.id)))
        for image in chosen.sorted(by: { $0.name < $1.name }) {
            var (chain, next) = ([SourceImage](), Optional(image))
            while let image = next, seen.insert(image.id).inserted {
                chain.append(image)
                // An image that cannot be opened fails when it is its turn.
                let parent = try? await image.open().state().parent
                next = parent.flatMap { $0.place == source.place && !$0.isHidden ? all[$0.id] : nil }
                if let next, withParents, !options.flattens { ids.insert(next.id) }
            }
            ordered += chain.reversed()
        }
        return ordered.filter { ids.contains($0.id) }
    }

    // MARK: One image

    private func move(_ image: SourceImage, _ copies: inout [Bytes: MovedImage]) async throws -> State {
        guard copies[image.origin]?.isComplete != true else {
            guard !image.isRenamed else { return .moved }
            throw RBDError(
                errno: EEXIST,
                "Ceph's \(image.label) has moved, but has its old name again: remove the copy, or the source")
        }
        let state = try await requireMovable(image)
        if let copy = copies[image.origin], copy.info.header.parent != nil, state.parent == nil, !image.isRenamed {
            notice("Ceph's \(image.label) was flattened: its copy begins again")
            try await remove(copy, of: image)
            copies[image.origin] = nil
        }
        if copies[image.origin] == nil { copies[image.origin] = try await begin(image, state, copies) }
        guard let known = copies[image.origin] else { throw RBDError.contended(store.displayName(image.name)) }
        guard known.info.name == image.name else {
            throw RBDError(
                errno: EEXIST,
                "Ceph's \(image.label) was renamed: remove its copy '\(store.displayName(known.info.name))' first")
        }
        var copy = try await ImageCopy(known.info, of: image, in: pool, pacer: pacer)
        guard image.isRenamed || !copy.isVerified else {
            throw RBDError(errno: EEXIST, "Ceph's \(image.label) has its old name again: begin again after --cancel")
        }
        guard options.isLastRun else {
            guard !image.isRenamed else {
                throw RBDError(
                    errno: EBUSY, "the last run for \(image.label) was interrupted: give --finish or --cancel")
            }
            let opened = try await image.open(isWritable: true)
            try await step("Copying \(image.label)") { try await copy.catchUp(with: opened, progress: $0) }
            return .copied
        }
        try await requireCompleteParent(of: known.info)
        try await finish(&copy, of: image)
        copies[image.origin] = try await MovedImage(image.name, in: store)
        return .moved
    }

    /// Finds in each run what would stop the last one.
    private func requireMovable(_ image: SourceImage) async throws -> CephImageState {
        let opened = try await image.open(), state = try await opened.state()
        for snapshot in state.snapshots { try ImageSpec.checkSnapshotName(snapshot.name) }
        for entry in try await opened.metadata() { _ = try Images.metadataEntry(entry.key, entry.value) }
        return state
    }

    /// The source gets its new name first, because no lock keeps machines from an image without `exclusive-lock`.
    private func finish(_ copy: inout ImageCopy, of image: SourceImage) async throws {
        try await image.open().requireUnused()
        if !image.isRenamed { try await source.rename(image.name, to: image.movedName) }
        do {
            let opened = try await image.open(isWritable: true)
            try await opened.requireUnused()
            if try await opened.state().features.contains(.exclusiveLock) { try await opened.lock() }
            if !copy.isVerified {
                try await step("Copying \(image.label)") { try await copy.catchUp(with: opened, progress: $0) }
                try await step("Comparing \(image.label)") { try await copy.verify(progress: $0) }
                try await opened.requireUnused()
                guard try await source.images()[image.id] == image.movedName else {
                    throw RBDError(errno: EBUSY, "Ceph's \(image.label) was renamed during the last run: repeat it")
                }
                try await copy.markVerified()
            }
            try await copy.complete(like: opened)
        } catch {
            if !copy.isVerified, try await source.images()[image.id] == image.movedName {
                try await source.rename(image.movedName, to: image.name)
            }
            throw error
        }
    }

    private func requireCompleteParent(of info: ImageInfo) async throws {
        guard let link = info.header.parent else { return }
        let there = try await store.neighbour(link.pool, link.namespace)
        guard let name = try await there.name(of: link.id), try await there.claim(name)?.isCreating == true else {
            return
        }
        throw RBDError(
            errno: EBUSY,
            "'\(store.displayName(info.name))' is a clone: finish its parent '\(there.displayName(name))' first")
    }

    /// Creates the incomplete copy.
    private func begin(_ image: SourceImage, _ state: CephImageState, _ copies: [Bytes: MovedImage]) async throws
        -> MovedImage?
    {
        guard try await MovedImage(image.name, in: store) == nil else {
            throw RBDError(
                errno: EEXIST, "image '\(store.displayName(image.name))' is the copy of another image: remove it first")
        }
        if state.features.contains(.journaling) { notice("the copy of \(image.label) lacks the feature journaling") }
        var layout = ImageOptions(layout: state.layout, dataPool: options.dataPool ?? state.dataPool)
        // The lock goes at the end if the source lacks it. Ceph's clients need clones of whole objects.
        layout.features = state.features.intersection([.deepFlatten]).union([.exclusiveLock])
        (layout.clonesWholeObjects, layout.staysIncomplete) = (true, true)
        func recordOrigin(_ id: String) async throws(RBDError) {
            let entry = KeyValue(ImageMetadata.annotationKey(MoveRecord.sourceAnnotation), image.origin)
            try await store.perform(
                [.assertExists, .setOmap(entries: [entry])], on: ImageNaming.header(id), image.name)
        }
        if let (parent, snapshot, there) = try await findParent(state.parent, of: image, copies) {
            _ = try await ImageClones(there).clone(
                snapshot, of: parent, to: image.name, in: store, options: layout, prepare: recordOrigin)
        } else {
            _ = try await ImageCreator(store).create(
                image.name, size: ByteCount(0), options: layout, parent: nil, prepare: recordOrigin)
        }
        return try await MovedImage(image.name, in: store)
    }

    /// Nil if the copy is no clone. A parent in another pool is looked for in the pool of the same name.
    private func findParent(_ parent: CephImageState.Parent?, of image: SourceImage, _ copies: [Bytes: MovedImage])
        async throws -> (ImageInfo, ImageSnapshot, ImageStore)?
    {
        guard let parent else { return nil }
        var (there, copies) = (store, copies)
        if parent.place != source.place {
            let name = parent.place.pool == source.place.pool ? targetPool : parent.place.pool
            if let other = try? await cluster.pool(PoolSpec(pool: name, namespace: parent.place.namespace)) {
                there = ImageStore(pool: other)
                copies = try await MovedImage.all(in: there)
            }
        }
        let origin = SourceImage.origin(of: parent.id, in: parent.place, of: source.cluster)
        if !parent.isHidden, let known = copies[origin], let now = try await MovedImage(known.info.name, in: there) {
            let names = [MoveNaming.temporaryName(ofSnapshot: parent.snap), parent.snapshotName]
            if let snapshot = now.info.header.visibleSnapshots.first(where: { names.contains($0.name) }) {
                return (now.info, snapshot, there.acting(as: .creator(id: now.info.id)))
            }
        }
        guard parent.isHidden || options.flattens else {
            throw RBDError(
                errno: ENOENT,
                "\(image.label) is a clone of '\(parent.place)/\(parent.name)@\(parent.snapshotName)': move that first, or give --flatten"
            )
        }
        notice(
            "the copy of \(image.label) is no clone, because its parent \(parent.isHidden ? "was removed" : "has not moved")"
        )
        return nil
    }

    /// Takes back all that an unfinished move has done. Nil if there is none.
    private func cancel(_ image: SourceImage, _ copy: MovedImage?) async throws -> State? {
        guard copy?.isComplete != true else { return nil }
        let markers = try await image.open().state().snapshots.filter { MoveNaming.isMarker($0.name) }
        guard copy != nil || !markers.isEmpty else { return nil }
        if let copy { try await remove(copy, of: image) }
        for marker in markers { try await image.open(isWritable: true).removeSnapshot(marker.name) }
        return .cancelled
    }

    private func remove(_ copy: MovedImage, of image: SourceImage) async throws {
        guard try await ImageClones(store).children(of: copy.info).isEmpty else {
            throw RBDError(errno: EBUSY, "the copy of \(image.label) has clones: remove those first with --cancel")
        }
        // Without its copy, the new name would count as the image's own. A last run has the source open.
        if image.isRenamed {
            try await image.open().requireUnused()
            try await source.rename(image.movedName, to: image.name)
        }
        try await Images(store.pinned(to: copy.info)).remove(copy.info.name)
    }
}
