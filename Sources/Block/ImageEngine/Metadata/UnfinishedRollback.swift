import Protocol
import Wire

/// A rollback that runs, or was interrupted.
package struct UnfinishedRollback: Sendable {
    private let label: String
    /// The spec of its snapshot.
    package let target: String
    /// The entry of `nacre undo` that it brings back, if any.
    private let undoID: String?

    /// Nil if the image is not being rolled back.
    package init?(of info: ImageInfo, in store: ImageStore) {
        guard let snapshot = info.header.snapshots.first(where: { $0.id == info.header.rollingBack }) else {
            return nil
        }
        undoID = snapshot.undoID
        label = store.displayName(info.name)
        target = "\(label)@\(ImageSpec.displayName(snapshot.name))"
    }

    /// The command that finishes it, for a shell.
    package var command: String {
        if let undoID { return "nacre undo \(undoID)" }
        let isPlain = target.allSatisfy { $0.isLetter || $0.isNumber || "-_./:@".contains($0) }
        return "nacre rbd snap rollback " + (isPlain ? target : "'" + target.replacing("'", with: #"'\''"#) + "'")
    }

    /// The error of an operation that must wait for it.
    package var refusal: RBDError {
        let again = undoID == nil ? "'rbd snap rollback \(target)'" : "'\(command)'"
        return RBDError(
            errno: Errno.busy,
            "image '\(label)' is being rolled back: wait until that finishes, or run \(again) if it was interrupted")
    }
}
