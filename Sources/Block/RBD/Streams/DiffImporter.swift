import Protocol
import RADOS
import Wire

/// Applies the records of diffs to an image, one diff after another: first the size, then the changes, and at the end
/// the snapshot that they lead to. So an interrupted diff leaves no snapshot, and can be imported again.
public final class DiffImporter {
    private let pool: RADOSPool
    private var store: ImageStore
    private let name: Name
    /// The image that had the name at the first record.
    private var target: ImageInfo?
    /// True if the image was created for this import, so that everything not written is zero.
    private let isNew: Bool
    private let grain: Int
    /// Called when the image will differ from the source.
    private let report: ((String) -> Void)?
    /// The snapshot at which the diff begins.
    private var from: Name?
    private var image: AsyncImage?
    private var writer: ImageWriter?
    private var to: Name?
    private var isProtected = false
    /// The offset of the next data.
    public private(set) var position: UInt64 = 0
    /// Whether the image has changed.
    public private(set) var hasChanged = false

    /// Changes the image `name` of `pool`. Blocks of `grain` bytes that are zeros take no space. `report` gets a
    /// warning when the image differs from its state at the beginning of the diff. Such differences remain, unless the
    /// diff covers them.
    public init(
        _ name: Name, in pool: RADOSPool, isNew: Bool, grain: Int = ImageLimits.sparseBlock,
        report: ((String) -> Void)? = nil
    ) {
        (self.name, self.pool, self.isNew, self.grain) = (name, pool, isNew, grain)
        self.report = report
        store = ImageStore(pool: pool)
    }

    package convenience init(
        _ name: Name, in pool: RADOSPool, as actor: ImageActor, isNew: Bool, grain: Int = ImageLimits.sparseBlock
    ) {
        self.init(name, in: pool, isNew: isNew, grain: grain)
        store = store.acting(as: actor)
    }

    /// Changes no other image than this, also if one takes its name.
    package func pin(_ info: ImageInfo) { (target, store) = (info, store.pinned(to: info)) }

    /// Applies the next record. Throws EINVAL if the image lacks the diff's start snapshot, and EEXIST if it already
    /// has the end snapshot. In both cases, nothing has changed.
    public func take(_ record: DiffRecord) async throws(RBDError) {
        if target == nil { pin(try await store.info(name)) }
        switch record {
        case .from(let snapshot):
            try await requireStartSnapshot(snapshot)
            from = snapshot
        case .to(let snapshot):
            try ImageSpec.checkSnapshotName(snapshot)
            guard try await store.info(name).header.snapshots.allSatisfy({ $0.name != snapshot }) else {
                throw RBDError(
                    errno: Errno.exists,
                    "snapshot '\(displayName)@\(ImageSpec.displayName(snapshot))', to which the diff leads, already exists: it was imported before"
                )
            }
            to = snapshot
        case .isProtected(let value): isProtected = value
        case .size(let bytes):
            if isNew, isFirst { return try await ImageCreator(store).setSizeOfImport(ByteCount(bytes), name) }
            // Open the image before any change, because it may be in use.
            _ = try await openWriterIfNeeded()
            if let report { try await warnIfImageDiffers(report) }
            guard try await store.info(name).header.size != ByteCount(bytes) else { return }
            hasChanged = true
            try await ImageResize(of: name, in: store, to: ByteCount(bytes), allowShrink: true).run()
        case .data(let offset, _): position = offset
        case .bytes(let bytes):
            hasChanged = true
            let writer = try await openWriterIfNeeded()
            // A migration's source sends only the zeros that take space there.
            if store.actor == .migration {
                try await writer.write(offset: position, bytes)
            } else {
                try await writer.write(offset: position, bytes, withoutZerosOf: grain, isNew: isNew && isFirst)
            }
            position += UInt64(bytes.count)
        case .zeros(let offset, let length):
            position = offset + length
            guard !isNew || !isFirst else { return }
            hasChanged = true
            try await openWriterIfNeeded().zero(offset: offset, length)
        case .end: try await finishDiff()
        }
    }

    /// True up to the first snapshot.
    private var isFirst = true
    private var displayName: String { store.displayName(name) }

    private func requireStartSnapshot(_ snapshot: Name) async throws(RBDError) {
        guard try await store.info(name).header.snapshots.contains(where: { $0.name == snapshot }) else {
            throw RBDError(
                errno: Errno.invalid,
                """
                snapshot '\(displayName)@\(ImageSpec.displayName(snapshot))', at which the diff begins, does not exist: import the \
                earlier diffs first
                """
            )
        }
    }

    /// Checks whether the image has changed since the diff's start snapshot. If the diff has no start snapshot, checks
    /// whether the image has data.
    private func warnIfImageDiffers(_ report: (String) -> Void) async throws(RBDError) {
        guard let image else { return }
        let info = try await store.info(name)
        let snapshot = info.header.snapshots.first { $0.name == from }
        let ranges = try await DataObjects(store).changed(info, since: snapshot, until: nil)
        let scan = ExtentScan(of: image, snapshot.map { .hasChanged(since: $0.id) } ?? .hasData, in: ranges)
        var isSame = true
        while isSame, let found = try await scan.next() { isSame = found.isEmpty }
        await scan.end()
        guard !isSame else { return }
        let before =
            snapshot.map {
                "has changed since its snapshot '\(ImageSpec.displayName($0.name))', at which the diff begins"
            }
            ?? "has data already, and the diff begins with an empty image"
        report("image '\(displayName)' \(before): it will differ from the source wherever only the copy was written")
    }

    private func openWriterIfNeeded() async throws(RBDError) -> ImageWriter {
        if let writer { return writer }
        let image = try await AsyncImage.open(name, in: pool, toWrite: true, as: store.actor)
        self.image = image
        // During a migration, the name leads to the source.
        if let target, target.header.move == nil || store.actor == .migration { try image.expect(target) }
        let writer = ImageWriter(image)
        self.writer = writer
        return writer
    }

    private func finishDiff() async throws(RBDError) {
        try await writer?.finish()
        // No other client writes to the image before this.
        if let to {
            try await ImageSnapshots(store).createSnapshot(to, of: name)
            if isProtected { try await ImageSnapshots(store).protectSnapshot(to, of: name, true) }
        }
        await end()
        (from, to, isProtected, isFirst) = (nil, nil, false, false)
    }

    /// Waits for the requests in progress, and closes the image.
    public func end() async {
        await writer?.end()
        await image?.close()
        (image, writer) = (nil, nil)
    }
}
