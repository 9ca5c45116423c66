import Glibc
import Protocol
import RADOS
import RBD
import Storage
import Wire

/// An incomplete image that follows an image of Ceph from snapshot to snapshot. Nobody else can open it.
struct ImageCopy {
    typealias Snapshot = CephImageState.Snapshot

    private let source: SourceImage
    private let pool: RADOSPool

    private let pacer: Pacer
    private let info: ImageInfo
    private var record: MoveRecord

    /// librbd lists the changes of so many stripes of objects at a time.
    private static let windowPeriods: UInt64 = 4096

    init(_ info: ImageInfo, of source: SourceImage, in pool: RADOSPool, pacer: Pacer) async throws {
        (self.info, self.source, self.pool, self.pacer) = (info, source, pool, pacer)
        record = try await MoveRecord(of: info, in: ImageStore(pool: pool))
    }

    var isVerified: Bool { record.isVerified }

    private var store: ImageStore { ImageStore(pool: pool).acting(as: .creator(id: info.id)) }
    private var header: ImageHeader { get async throws { try await store.reload(info).header } }

    // MARK: Copying

    /// Marks the present state with a snapshot in Ceph, and copies everything up to it.
    mutating func catchUp(with image: CephImage, progress: Progress?) async throws {
        // The lock of the copy keeps a second command out.
        try await AsyncImage.with(info.name, in: pool, toWrite: true, as: store.actor) { copy in
            try copy.expect(info)
            record = try await MoveRecord(of: info, in: store)
            let marker = MoveNaming.newMarker()
            try await removeMarkers(of: image)
            try await image.createSnapshot(marker)
            let all = try await source.open().state().snapshots
            try await removeSnapshots(besides: all)
            guard let last = all.first(where: { $0.name == marker }) else { throw RBDError.contended(image.label) }
            let copied = try await header.snapshots.compactMap { MoveNaming.snapshotID(ofTemporary: $0.name) }
            // An interrupted step goes first, because it knows how far it has come.
            let steps = all.filter { snapshot in
                snapshot.id <= last.id && snapshot.id > copied.max() ?? 0 && snapshot.id >= record.base ?? 0
                    && (!MoveNaming.isMarker(snapshot.name) || [last.id, record.step?.snap].contains(snapshot.id))
            }
            for (index, step) in steps.enumerated() {
                try await advance(copy, to: step, among: all) { offset in
                    progress?(UInt64(index) * 1000 + offset / max(step.size / 1000, 1), UInt64(steps.count) * 1000 + 1)
                }
                guard !MoveNaming.isMarker(step.name) else { continue }
                try await Images(store).createSnapshot(MoveNaming.temporaryName(ofSnapshot: step.id), of: info.name)
            }
            try await removeMarkers(of: image)
        }
    }

    /// Removes this command's snapshots in Ceph that the copy no longer needs.
    private func removeMarkers(of image: CephImage) async throws {
        for snapshot in try await source.open().state().snapshots
        where MoveNaming.isMarker(snapshot.name) && ![record.base, record.step?.snap].contains(snapshot.id) {
            try await image.removeSnapshot(snapshot.name)
        }
    }

    private func removeSnapshots(besides kept: [Snapshot]) async throws {
        let names = Set(kept.map { MoveNaming.temporaryName(ofSnapshot: $0.id) })
        for snapshot in try await header.visibleSnapshots where !names.contains(snapshot.name) {
            try await ImageSnapshots(store).removeSnapshot(snapshot, of: try await store.reload(info))
        }
    }

    private mutating func advance(
        _ copy: AsyncImage, to target: Snapshot, among all: [Snapshot], progress: (UInt64) -> Void
    ) async throws {
        guard record.base != target.id || record.step != nil else { return }
        let image = try await source.open(at: target.id)
        let state = try await image.state()
        if record.step?.snap != target.id {
            // If the target of an interrupted step is gone, nothing tells what that step has changed.
            if record.step != nil { record.base = nil }
            record.step = (target.id, 0)
            try await record.save(in: info, of: store)
        }
        if record.step?.offset == 0 { try await resize(like: state) }
        let base = all.first { $0.id == record.base }
        let comparison = DataComparison(source: image, copy: copy, pacer: pacer)
        var ranges = CandidateRanges(of: image, state, since: base, in: source)
        for window in windows(of: state, from: record.step?.offset ?? 0) {
            var found = try await ranges.changes(in: window)
            if base == nil { found.formUnion(try await self.ranges(of: copy, at: nil, since: nil, in: window)) }
            func reach(_ offset: UInt64) async throws {
                record.step = (target.id, offset)
                try await record.save(in: info, of: store)
                progress(offset)
            }
            try await comparison.equalize(found, advance: reach)
            try await reach(window.upperBound)
        }
        (record.base, record.step) = (target.id, nil)
        try await record.save(in: info, of: store)
    }

    /// A clone that was shrunk and has grown again shows less of its parent.
    private func resize(like state: CephImageState) async throws {
        let overlap = try await header.parent?.overlap.rawValue ?? 0
        let sizes = state.parent != nil && state.overlap < overlap ? [state.overlap, state.size] : [state.size]
        for size in sizes.map({ ByteCount($0) }) where try await header.size != size {
            try await ImageResize(of: info.name, in: store, to: size, allowShrink: true).run()
        }
    }

    private func windows(of state: CephImageState, from offset: UInt64 = 0) -> [Range<UInt64>] {
        let bytes = state.layout.objectSize * state.layout.stripeCount * Self.windowPeriods
        return stride(from: offset / bytes * bytes, to: state.size, by: Int(bytes)).map {
            max($0, offset)..<min($0 + bytes, state.size)
        }.filter { !$0.isEmpty }
    }

    /// Where the copy has data, or has changed since one of its snapshots.
    private func ranges(
        of copy: AsyncImage, at end: ImageSnapshot?, since base: ImageSnapshot?, in window: Range<UInt64>
    )
        async throws -> RangeSet<UInt64>
    {
        let query: ImageQuery = base.map { .hasChanged(since: $0.id) } ?? .hasData
        let objects = try await Images(store).changed(try await store.reload(info), since: base, until: end)
        var found = RangeSet<UInt64>()
        let scan = ExtentScan(of: copy, query, in: Array(RangeSet(objects).intersection(RangeSet(window)).ranges))
        try await scan.forEach { found.formUnion(RangeSet($0)) }
        return found
    }

    // MARK: The last run

    /// Compares all data of the image. Of a snapshot, it compares what either side has changed since the one before.
    mutating func verify(progress: Progress?) async throws {
        let (snapshots, own) = (
            try await source.open().state().snapshots.filter { !MoveNaming.isMarker($0.name) },
            try await header.visibleSnapshots
        )
        guard own.map(\.name) == snapshots.map({ MoveNaming.temporaryName(ofSnapshot: $0.id) }) else {
            throw RBDError(errno: EBUSY, "the snapshots of Ceph's \(source.label) have changed: repeat the command")
        }
        for index in 0...snapshots.count {
            let (isHead, before) = (index == snapshots.count, index > 0 && index < snapshots.count ? index - 1 : nil)
            do {
                try await compare(
                    at: isHead ? nil : (snapshots[index], own[index]), since: before.map { (snapshots[$0], own[$0]) }
                ) { progress?(UInt64(index) * 1000 + $0, UInt64(snapshots.count + 1) * 1000 + 1) }
            } catch let error as RBDError where error.errno == EBADMSG {
                record.base = nil
                try await record.save(in: info, of: store)
                let advice =
                    isHead ? "repeat the command, which reads all of it again" : "begin again after --cancel"
                let place = isHead ? "" : " in snapshot '\(snapshots[index].name)'"
                throw RBDError(errno: EIO, "\(error)\(place): \(advice)")
            }
        }
    }

    private func compare(
        at end: (Snapshot, ImageSnapshot)?, since base: (Snapshot, ImageSnapshot)?, progress: (UInt64) -> Void
    ) async throws {
        let image = try await source.open(at: end?.0.id)
        let state = try await image.state()
        try await AsyncImage.with(info, at: end?.1, in: pool, as: store.actor) { copy in
            guard copy.size == state.size else {
                throw RBDError(errno: EBADMSG, "'\(copy.label)' has another size than Ceph's \(source.label)")
            }
            var candidates = CandidateRanges(of: image, state, since: base?.0, in: source)
            for window in windows(of: state) {
                let found = try await candidates.changes(in: window)
                    .union(try await ranges(of: copy, at: end?.1, since: base?.1, in: window))
                try await DataComparison(source: image, copy: copy, pacer: pacer).requireEqual(found) {
                    progress($0 / max(state.size / 1000, 1))
                }
            }
        }
    }

    /// From now on, the source must keep its new name.
    mutating func markVerified() async throws {
        record.isVerified = true
        try await record.save(in: info, of: store)
    }

    /// Gives the copy the names and properties of its source, and lets users open it. This can be repeated.
    mutating func complete(like image: CephImage) async throws {
        let (state, images) = (try await source.open().state(), Images(store))
        let originals = Dictionary(state.snapshots.map { ($0.id, $0) }) { $1 }
        for var snapshot in try await header.visibleSnapshots {
            guard let original = MoveNaming.snapshotID(ofTemporary: snapshot.name).flatMap({ originals[$0] }) else {
                continue
            }
            (snapshot.name, snapshot.created) = (original.name, original.created)
            snapshot.isProtected = original.isProtected
            let entry = KeyValue(ImageNaming.snapshotKey(snapshot.id), snapshot.encoded)
            try await store.changeHeader(of: try await store.reload(info), [.setOmap(entries: [entry])])
        }
        // It comes last, because it may limit the rate of writes. A clone has got that of its parent.
        let metadata = try await image.metadata()
        for entry in try await images.metadata(of: info.name) where !metadata.contains(entry) {
            try await images.removeMetadata(entry.key, of: info.name)
        }
        try await images.setMetadata(metadata, of: info.name)
        try await images.limitSnapshots(of: info.name, to: state.snapshotLimit)
        try await images.setFeatures(
            Set([.exclusiveLock, .deepFlatten]).subtracting(state.features), false, of: info.name)
        (record.base, record.step) = (nil, nil)
        try await removeMarkers(of: image)
        try await ImageCreator(store).finishCreation(info.id, info.name)
    }
}
