import Protocol
import RADOS
import Wire

extension Images {
    /// Moves an image to the trash, where it must not be removed before `keptUntil` unless this is forced. Throws
    /// EBUSY, naming the clients, when the image is open somewhere.
    public func moveToTrash(_ name: Name, keptUntil: Timestamp) async throws(RBDError) {
        try await ImageTrash(store).moveToTrash(name, keptUntil: keptUntil)
    }

    /// The images in the trash, by id.
    public func trash() async throws(RBDError) -> [(id: String, entry: TrashEntry)] {
        try await ImageTrash(store).listEntries()
    }

    /// The entry of an image in the trash. Throws ENOENT when there is none with this id.
    public func trashEntry(_ id: String) async throws(RBDError) -> TrashEntry {
        try await ImageTrash(store).trashEntry(id)
    }

    /// Restores an image from the trash, with its old name or another one. Throws EEXIST when that is taken. Repeated
    /// after a crash, the command completes.
    public func restore(_ id: String, as other: Name? = nil) async throws(RBDError) {
        try await ImageTrash(store).restore(id, as: other)
    }

    /// Removes an image from the trash with all its data. Throws EPERM if it must be kept longer, unless `isForced`.
    public func removeFromTrash(_ id: String, isForced: Bool = false, progress: Progress? = nil) async throws(RBDError)
    {
        try await ImageTrash(store).removeFromTrash(
            id, isForced: isForced, keeper: UndoKeeper.current(for: store), progress: progress)
    }

    /// Removes these images from the trash. Returns the errors for images that cannot be removed. With `isForced`, also
    /// removes images that have not expired yet.
    public func purge(
        _ selected: [(id: String, entry: TrashEntry)], isForced: Bool = true, progress: Progress? = nil
    ) async -> [RBDError] {
        let term: UndoTerm?
        do throws(RBDError) { term = try await UndoTerm.current(for: store) } catch { return [error] }
        return await ImageTrash(store).purge(selected, isForced: isForced, keeping: term, progress: progress)
    }

    /// The schedules by which this trash is purged, the shortest first.
    public func purgeSchedules() async throws(RBDError) -> [Schedule] {
        try await PurgeSchedules(store).purgeSchedules()
    }

    /// Adds a purge schedule for this trash, unless it exists.
    public func addPurgeSchedule(_ schedule: Schedule) async throws(RBDError) {
        try await PurgeSchedules(store).addPurgeSchedule(schedule)
    }

    /// Removes one purge schedule, or all if `schedule` is nil. Throws ENOENT when there is none.
    public func removePurgeSchedules(_ schedule: Schedule?) async throws(RBDError) {
        try await PurgeSchedules(store).removePurgeSchedules(schedule)
    }

    /// Removes expired images if a schedule is due and no other client is running it. Returns why some images cannot be
    /// removed.
    public func purgeIfDue() async throws(RBDError) -> [RBDError] {
        try await PurgeSchedules(store).purgeIfDue()
    }

    /// The image with this id, in the trash or not. Throws ENOENT when there is none.
    public func info(ofID id: String) async throws(RBDError) -> ImageInfo {
        try await ImageTrash(store).info(ofID: id)
    }

    /// The header of an image in the trash; nil if a removal has already deleted the header.
    public func trashedHeader(_ id: String) async throws(RBDError) -> ImageHeader? {
        try await store.header(of: id, Name(id))
    }
}
