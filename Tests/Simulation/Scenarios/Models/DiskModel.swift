/// An image or a snapshot, whatever its name is now.
package final class DiskModel {
    package let history: BlockHistory
    /// The image of a snapshot.
    package private(set) weak var image: DiskModel?
    /// Only those whose names are certain.
    var snapshots: [String: DiskModel] = [:]
    /// All that it has ever had.
    private var formerSnapshots: [DiskModel] = []
    /// A command may have cut its clients off on purpose.
    package internal(set) var mayFail = false
    /// Several machines may write to it at the same time.
    package internal(set) var mayBeShared = false
    /// It may require attachments.
    package internal(set) var hasAttachments = false
    var attachments: [Attachment] = []
    /// It has no parent and was not migrated, so its requests need only its own objects.
    package internal(set) var isPlain = true
    package internal(set) var wasRenamed = false
    package internal(set) var wasMigrated = false
    /// `nacre undo` has brought it or its content back.
    package internal(set) var wasUndone = false

    init(_ content: BlockHistory.Content?) { history = BlockHistory(content) }

    func addSnapshot(_ name: String, _ content: BlockHistory.Content?) {
        let snapshot = DiskModel(content)
        (snapshot.image, snapshot.isPlain) = (self, isPlain)
        snapshots[name] = snapshot
        formerSnapshots.append(snapshot)
    }

    /// The snapshots that a name may stand for.
    func possibleSnapshots(_ name: String?) -> [DiskModel] {
        guard let name else { return formerSnapshots }
        return snapshots[name].map { [$0] }
            ?? formerSnapshots.filter { old in !snapshots.values.contains { $0 === old } }
    }

    /// Call this before an attachment is requested for it. One with a host id cuts off other machines of its holder.
    package func attach(_ holder: String, excludesOthers: Bool) -> Attachment {
        for other in attachments where excludesOthers && other.holder == holder { other.mayBeRemoved = true }
        let attachment = Attachment(holder: holder)
        attachments.append(attachment)
        hasAttachments = true
        return attachment
    }

    /// It, and the image of a snapshot.
    package var withImage: [DiskModel] { [self] + [image].compactMap(\.self) }
}
