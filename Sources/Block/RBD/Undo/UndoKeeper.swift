import Protocol
import RADOS
import Storage
import Wire

/// Keeps what a command would destroy. The command is refused in the same cases as one that keeps nothing.
///
/// An image loses its name, as on its way to the trash. A snapshot is hidden. The state before a rollback or a shrink
/// becomes a hidden snapshot.
struct UndoKeeper: Sendable {
    private let store: ImageStore
    private let term: UndoTerm
    private var index: UndoIndex { UndoIndex(store) }

    init(_ store: ImageStore, _ term: UndoTerm) { (self.store, self.term) = (store, term) }

    /// Nil unless the present command keeps what it removes.
    static func current(for store: ImageStore) async throws(RBDError) -> UndoKeeper? {
        try await UndoTerm.current(for: store).map { UndoKeeper(store, $0) }
    }

    private func record(_ kind: UndoRecord.Kind, id: String? = nil, _ name: Name, images: [String]) -> UndoRecord {
        UndoRecord(
            kind, id: id ?? ImageNaming.hexadecimal(store.randomID()), name: name, images: images,
            created: store.now(), expires: term.end)
    }

    // MARK: Images

    /// False, without a change, if the name has only the remains of an image.
    func keepImage(_ name: Name) async throws(RBDError) -> Bool {
        try ImageSpec.checkName(name)
        guard let claim = try await store.claim(name), !claim.isCreating,
            let info = try await store.info(withID: claim.id, name), !info.header.isBeingRemoved
        else { return false }
        try AttachmentRegistry(store).requireDetached(info.header, name)
        try await ImageRemover(store).requireRemovable(info)
        try await ImageTrash(store).takeName(
            of: info, entry: record(.image, id: info.id, name, images: [info.id]).keyValue)
        try await FormerNames(store).clearFormerNames(of: info.id, name)
        return true
    }

    /// False, without a change, if the entry has only the remains of an image.
    func keepTrashedImage(_ id: String, _ entry: TrashEntry) async throws(RBDError) -> Bool {
        guard entry.isWorthKeeping, let info = try await store.info(withID: id, entry.name),
            !info.header.isBeingRemoved
        else { return false }
        try await ImageRemover(store).requireRemovable(info)
        try await ImageClients(store).requireNoWatchers(id, entry.name)
        var record = record(.trashedImage, id: id, entry.name, images: [id])
        record.trashEntry = entry
        try await index.takeFromTrash(entry, as: record)
        return true
    }

    // MARK: Snapshots

    /// False, without a change, for a snapshot that is not worth keeping.
    func keep(_ snapshot: ImageSnapshot, of info: ImageInfo) async throws(RBDError) -> Bool {
        guard snapshot.isWorthKeeping else { return snapshot.isKept }
        try ImageSnapshots(store).requireRemovable(snapshot, of: info)
        var record = record(.snapshot, info.name, images: [info.id])
        record.snapshot = snapshot.name
        try await index.add(record)
        try await ImageSnapshots(store).hide(snapshot, info, keptFor: record.id)
        return true
    }

    /// Writes the record of a group's snapshot. False if an earlier command has begun to destroy that.
    func prepareToKeep(_ snapshot: GroupSnapshot, ofGroup id: String, _ name: Name) async throws(RBDError) -> Bool {
        guard snapshot.isComplete else { return try await index.record(snapshot.id) != nil }
        var record = record(.groupSnapshot, id: snapshot.id, name, images: snapshot.images)
        (record.snapshot, record.group) = (snapshot.name, id)
        try await index.add(record)
        return true
    }

    // MARK: States

    /// Takes a hidden snapshot of each image, under its lease. An interrupted rollback has kept the state of its image
    /// before it. Nil if no image is left.
    @discardableResult
    func keepState(
        _ kind: UndoRecord.Kind, of name: Name, _ leased: [(info: ImageInfo, lease: ChangeLease)],
        before target: Name = ""
    ) async throws(RBDError) -> UndoRecord? {
        let leased = leased.filter { $0.info.header.rollingBack == nil }
        guard !leased.isEmpty else { return nil }
        var record = record(kind, name, images: leased.map(\.info.id))
        record.snapshot = target
        try await index.add(record)
        for (info, lease) in leased {
            _ = try await ImageSnapshots(store).addSnapshotToHeader("undo", info, lease, keptFor: record.id)
        }
        return record
    }

    /// Keeps the state of images that nobody has open, before the first of them is rolled back.
    func keepState(_ kind: UndoRecord.Kind, of name: Name, closed infos: [ImageInfo], before target: Name)
        async throws(RBDError)
    {
        try await store.withLeases(on: infos, pausing: false) { leases throws(RBDError) in
            try await keepState(kind, of: name, zip(infos, leases).map { (info: $0, lease: $1) }, before: target)
        }
    }
}
