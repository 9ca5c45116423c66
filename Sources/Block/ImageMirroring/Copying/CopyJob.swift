import Protocol
import RADOS
import RBD
import Storage
import Wire

/// Applies diffs to a copy. The copy's header names this job as its only writer.
///
/// 1. The copy is rolled back to the diff's start snapshot, unless an interrupted attempt can be resumed.
/// 2. The header records the start and end snapshots. Checkpoints add the offset that has been reached.
/// 3. One request creates the end snapshot on the copy, and records that the copy's data matches it.
struct CopyJob {
    private let mirror: PoolMirror
    private(set) var copy: MirroredImage
    private let actor: ImageActor
    /// Called with the current offset, the image size, and the bytes copied so far.
    var progress: (_ offset: UInt64, _ size: UInt64, _ bytes: UInt64) async -> Void = { _, _, _ in }
    /// The total size of the diffs that have been applied.
    private(set) var bytes: UInt64 = 0
    /// How far the last diff has come, see `DifferenceWriter`. Nil if it has failed before it could write.
    private(set) var reached: (confirmed: UInt64, unconfirmed: RangeSet<UInt64>)?

    /// Makes this job the copy's writer, and fences the previous job. `term` is the source's term.
    init(_ copy: MirroredImage, of mirror: PoolMirror, worker: UInt64, term: UInt64) async throws(RBDError) {
        precondition(worker != 0, "a job on \(copy.label) has the id that means no job")
        guard copy.mirror.role == .secondary else { throw .contended(copy.label) }
        (self.mirror, actor) = (mirror, .mirrorWorker(worker))
        self.copy = try await copy.transition(isWitnessed: false) {
            ($0.worker, $0.term) = (worker, max($0.term, term))
        }
    }

    /// Losing the copy to another job cannot trigger these assertions. Every change verifies the stored record, and
    /// throws first in that case.
    private func checkInvariants() {
        precondition(
            ImagePolicy.State(copy.mirror, for: actor) == .ownCopy,
            "\(actor) does not own \(copy.label): \(copy.mirror)")
    }

    private var store: ImageStore { copy.store.acting(as: actor) }

    /// Rolls the copy back to the given snapshot of the source. With nil, empties the copy.
    mutating func reset(to snapshot: ImageSnapshot?) async throws(RBDError) {
        checkInvariants()
        let own = snapshot.flatMap(copy.counterpart)
        guard (own == nil) == (snapshot == nil) else { throw .contended(copy.label) }
        copy = try await copy.reset(to: own, as: actor)
    }

    /// Applies one diff. `read` passes the diff's data to the writer. If the diff's checksum comes at its end,
    /// `isResumable` must be false, so that an interrupted attempt starts again from the beginning.
    mutating func apply(
        _ difference: Difference, isResumable: Bool = true, read: (DifferenceWriter) async throws(RBDError) -> Void
    ) async throws(RBDError) {
        reached = nil
        let start = try await prepare(difference, isResumable)
        precondition(isResumable || start == 0, "an unverified diff for \(copy.label) resumes at \(start)")
        try await write(
            difference.to.size, from: start, isEmpty: difference.from == nil && !difference.sharesParent, read)
        try await takeEndSnapshot(difference, repaired: start == 0 ? difference.lostRanges : RangeSet())
    }

    /// Turns a partly applied diff into the part of `difference` before `offset`. `read` writes where they differ.
    mutating func redirect(
        to difference: Difference, at offset: UInt64, read: (DifferenceWriter) async throws(RBDError) -> Void
    ) async throws(RBDError) {
        copy = try await copy.updateRecord { $0.content = .unknown }
        try await write(difference.to.size, from: 0, isEmpty: false, read)
        copy = try await copy.updateRecord(with: [
            .setOmap(entries: [KeyValue(ImageNaming.mirrorOffset, ImageNaming.number(offset))])
        ]) { $0.content = .between(difference.from?.created, difference.to.created) }
    }

    /// Resizes and opens the copy, and lets `read` write to it.
    private mutating func write(
        _ size: ByteCount, from start: UInt64, isEmpty: Bool, _ read: (DifferenceWriter) async throws(RBDError) -> Void
    ) async throws(RBDError) {
        checkInvariants()
        if case .equal = copy.mirror.content {
            preconditionFailure("\(copy.label) is written while marked as complete")
        }
        let (copy, progress, before) = (copy, progress, bytes)
        let limit = try await rateLimit()
        await progress(start, size.rawValue, before)
        if copy.info.header.size != size || copy.info.header.isShrinking {
            try await ImageResize(of: copy.info.name, in: store.pinned(to: copy.info), to: size, allowShrink: true)
                .run()
        }
        var used: DifferenceWriter?
        defer {
            bytes += used?.bytes ?? 0
            reached = used.flatMap { writer in writer.unconfirmed.map { (writer.confirmed, $0) } }
        }
        try await mirror.local.withImage(copy.info.name, at: nil, as: actor) { image, info throws(RBDError) in
            guard info.id == copy.info.id else { throw .contended(copy.label) }
            let writer = DifferenceWriter(image, of: copy, from: start, isEmpty: isEmpty, bytesPerSecond: limit) {
                await progress($0, size.rawValue, before + $1)
            }
            used = writer
            try await writer.run(read)
        }
    }

    /// Steps 1 and 2. Returns the offset at which the diff continues.
    private mutating func prepare(_ difference: Difference, _ isResumable: Bool) async throws(RBDError) -> UInt64 {
        let content = ImageMirror.Content.between(difference.from?.created, difference.to.created)
        if difference.from == nil, !difference.sharesParent, copy.readsFromParent {
            copy = try await copy.updateRecord { $0.content = .unknown }
        }
        if isResumable, copy.mirror.content == content {
            var offset = ByteReader(
                try await store.value(ImageNaming.mirrorOffset, of: copy.info.headerObject) ?? .empty)
            return (try? offset.readU64()) ?? 0
        }
        try await reset(to: difference.from)
        // A reset to an empty image removes the parent overlap, which this diff needs.
        guard !difference.sharesParent || copy.readsFromParent else { throw .contended(copy.label) }
        copy = try await copy.updateRecord(with: [.removeOmap(keys: [ImageNaming.mirrorOffset])]) {
            $0.content = isResumable ? content : .unknown
        }
        return 0
    }

    /// Step 3: takes the diff's end snapshot on the copy. What the copy has lost and the diff has not `repaired` stays on
    /// record for the next diff.
    private mutating func takeEndSnapshot(_ difference: Difference, repaired: RangeSet<UInt64>) async throws(RBDError) {
        let (copy, to) = (copy, difference.to)
        var next = copy.mirror
        next.content = .equal(to.created)
        let now = try await copy.reloaded(), header = now.info.header
        let lost = header.lostRanges(since: header.snapshots.last?.id ?? .none).subtracting(repaired)
        try await now.vacateName(to.name, as: actor)
        _ = try await AtomicSnapshots(store).takeSealedSnapshots(of: [copy.info], as: to.name) { _, snapshot in
            (snapshot.created, snapshot.isProtected) = (to.created, to.isProtected)
            let mark = difference.scheduledTime.map { ScheduledSnapshots.scheduledMark(ofCopy: snapshot.id, for: $0) }
            let entries = [mark, header.entry(recordingLoss: lost, through: snapshot.id)].compactMap(\.self)
            return copy.steps(storing: next) + [difference.annotation?.step(for: snapshot)].compactMap(\.self)
                + entries.map { ObjectOperation.setOmap(entries: [$0]) }
        }
        let sealed = try await copy.reloaded()
        guard sealed.mirror == next else { throw .contended(copy.label) }
        self.copy = sealed
        checkInvariants()
    }

    /// Releases the copy, so that another job can start without waiting.
    func releaseCopy() async throws(RBDError) -> MirroredImage { try await copy.updateRecord { $0.worker = 0 } }

    /// The rate limit in bytes per second, from the image's settings or else the pool's; 0 for none.
    private func rateLimit() async throws(RBDError) -> UInt64 {
        let name = ImageSetting.mirrorRate.name
        var value = try await ImageMetadata(store).settings(of: copy.info)[name]
        if value == nil {
            let whole = try await store.neighbour(store.poolID, "", for: copy.label)
            value = try await ImageMetadata(whole).poolSettings()[name]
        }
        return value.flatMap(ImageSetting.number) ?? 0
    }
}

extension MirroredImage {
    /// True if the image still reads some data from a parent.
    var readsFromParent: Bool { info.header.parent?.overlap ?? .zero > .zero }

    /// Renames a local snapshot with this name, so that a snapshot of the source can have the name.
    func vacateName(_ name: Name, as actor: ImageActor) async throws(RBDError) {
        guard let other = info.header.snapshots.first(where: { $0.name == name }) else { return }
        guard !other.isBeingRemoved else { return try await remove([other]) }
        try await ImageSnapshots(store.acting(as: actor).pinned(to: info)).renameSnapshot(
            name, of: info.name, to: Name("\(name.text.prefix(48))-only-here-\(other.id)"))
    }
}
