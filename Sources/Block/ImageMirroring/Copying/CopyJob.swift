import Protocol
import RADOS
import RBD
import Storage
import Wire

/// Applies differences to a copy, as the only job that may write to it.
///
/// 1. The copy is rolled back, unless it equals the first snapshot, or has a part of the same difference.
/// 2. The header names both snapshots, and from time to time the offset that was reached.
/// 3. One request gives the copy the second snapshot, and records that it equals this.
struct CopyJob {
    private let mirror: PoolMirror
    private(set) var copy: MirroredImage
    private let actor: ImageActor
    /// Receives the offset, the size, and the bytes copied so far.
    var progress: (_ offset: UInt64, _ size: UInt64, _ bytes: UInt64) async -> Void = { _, _, _ in }
    /// The bytes of all complete differences.
    private(set) var bytes: UInt64 = 0

    /// Takes the copy from the job that had it. `term` is that of the source.
    init(_ copy: MirroredImage, of mirror: PoolMirror, worker: UInt64, term: UInt64) async throws(RBDError) {
        guard copy.mirror.role == .secondary else { throw .contended(copy.label) }
        (self.mirror, actor) = (mirror, .mirrorWorker(worker))
        self.copy = try await copy.transition(isWitnessed: false) {
            ($0.worker, $0.term) = (worker, max($0.term, term))
        }
    }

    private var images: Images { copy.images.acting(as: actor) }

    /// Makes the copy equal its counterpart of a snapshot, or an empty image.
    mutating func reset(to snapshot: ImageSnapshot?) async throws(RBDError) {
        let own = snapshot.flatMap(copy.counterpart)
        guard (own == nil) == (snapshot == nil) else { throw .contended(copy.label) }
        copy = try await copy.reset(to: own, as: actor)
    }

    /// `read` passes the difference to the writer. Without `isResumable`, nothing counts until all of it has arrived,
    /// for data that is checked only at its end.
    mutating func apply(
        _ difference: Difference, isResumable: Bool = true, read: (DifferenceWriter) async throws(RBDError) -> Void
    ) async throws(RBDError) {
        let start = try await prepare(difference, isResumable)
        let (copy, size, progress, before) = (copy, difference.to.size, progress, bytes)
        let limit = try await rateLimit()
        await progress(start, size.rawValue, before)
        if copy.info.header.size != size || copy.info.header.isShrinking {
            try await images.resize(copy.info.name, to: size, allowShrink: true)
        }
        bytes += try await mirror.local.withImage(copy.info.name, at: nil, as: actor) { image, info throws(RBDError) in
            guard info.id == copy.info.id else { throw .contended(copy.label) }
            let writer = DifferenceWriter(
                image, of: copy, from: start, isEmpty: difference.from == nil && !difference.sharesParent,
                bytesPerSecond: limit
            ) { await progress($0, size.rawValue, before + $1) }
            try await writer.run(read)
            return writer.bytes
        }
        try await seal(difference)
    }

    /// Steps 1 and 2. Returns the offset at which the difference continues.
    private mutating func prepare(_ difference: Difference, _ isResumable: Bool) async throws(RBDError) -> UInt64 {
        let content = ImageMirror.Content.between(difference.from?.created, difference.to.created)
        if difference.from == nil, !difference.sharesParent, copy.inherits {
            copy = try await copy.store { $0.content = .unknown }
        }
        if isResumable, copy.mirror.content == content {
            var offset = ByteReader(
                try await images.value(ImageNaming.mirrorOffset, of: copy.info.headerObject) ?? .empty)
            return (try? offset.readU64()) ?? 0
        }
        try await reset(to: difference.from)
        // The reset has cut the copy off from its parent.
        guard !difference.sharesParent || copy.inherits else { throw .contended(copy.label) }
        copy = try await copy.store(with: [.removeOmap(keys: [ImageNaming.mirrorOffset])]) {
            $0.content = isResumable ? content : .unknown
        }
        return 0
    }

    /// Step 3.
    private mutating func seal(_ difference: Difference) async throws(RBDError) {
        let (copy, to) = (copy, difference.to)
        var next = copy.mirror
        next.content = .equal(to.created)
        try await copy.reloaded().freeName(to.name, as: actor)
        _ = try await images.takeSealedSnapshots(of: [copy.info], as: to.name) { _, snapshot in
            (snapshot.created, snapshot.isProtected) = (to.created, to.isProtected)
            let mark = difference.scheduledTime.map { Images.scheduledMark(ofCopy: snapshot.id, for: $0) }
            return copy.steps(storing: next)
                + [difference.note?.step(for: snapshot), mark.map { .setOmap(entries: [$0]) }].compactMap(\.self)
        }
        self.copy = try await copy.reloaded()
        guard self.copy.mirror == next else { throw .contended(copy.label) }
    }

    /// Lets any other job have the copy at once.
    func end() async throws(RBDError) -> MirroredImage { try await copy.store { $0.worker = 0 } }

    /// The setting of the image, or else that of the pool.
    private func rateLimit() async throws(RBDError) -> UInt64 {
        let name = ImageSetting.mirrorRate.name
        var value = try await images.settings(of: copy.info)[name]
        if value == nil {
            let whole: Images
            do { whole = try await images.images(in: images.poolID, "") } catch { throw RBDError(error, copy.label) }
            value = try await whole.poolSettings()[name]
        }
        return value.flatMap(ImageSetting.number) ?? 0
    }
}

extension MirroredImage {
    /// True if the image shows data of a parent.
    var inherits: Bool { info.header.parent?.overlap ?? .zero > .zero }

    /// Renames this site's snapshot whose name one of the source needs.
    func freeName(_ name: Name, as actor: ImageActor) async throws(RBDError) {
        guard let other = info.header.snapshots.first(where: { $0.name == name }) else { return }
        guard !other.isBeingRemoved else { return try await remove([other]) }
        try await images.acting(as: actor).renameSnapshot(name, of: info.name, to: Name("\(name.text.prefix(48))-only-here-\(other.id)"))
    }
}
