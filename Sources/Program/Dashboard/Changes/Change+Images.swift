import Authentication
import DashboardViews
import RBD
import Reports
import Wire

extension Change {
    static let images = [
        Change(
            "image/create", "Create an image", "It takes no space until it is written.",
            command: "rbd create {image} --size={size}", [.image, Parameter("size", "Size", .text(.size))],
            needs: .write(.image)),
        Change(
            "image/grow", "Grow an image", "Afterwards, grow the partition and the file system in it.",
            command: "rbd resize {image} --size={size}", [.image, Parameter("size", "New size", .text(.size))],
            needs: .write(.image)),
        Change(
            "image/rename", "Rename an image", "Its clients continue, and need the new name when they connect again.",
            command: "rbd rename {image} {destination}", [.image, Parameter("destination", "New name", .text(.image))],
            needs: .write(.image)),
        Change(
            "image/flatten", "Flatten a clone", "It gets all its data, and needs its parent no longer.",
            command: "rbd flatten {image}", [.image], needs: .write(.image), warnings: warningsOfCopying),
        Change(
            "image/trash", "Move an image to the trash", "It can be restored until it is removed from there.",
            command: "rbd trash mv {image} --expires-at={expires_at}",
            [
                .image,
                Parameter("expires_at", "Keep until", .text(.date), help: "No purge removes it earlier. Default: now.")
                    .optional,
            ],
            needs: .write(.image), confirming: .image),
        Change(
            "image/remove", "Remove an image", "It does not go to the trash. It may also be incomplete.",
            command: "rbd rm {image}", [.image], needs: .write(.image), confirming: .image),
        Change(
            "trash/restore", "Restore an image from the trash", "It returns with its snapshots.",
            command: "rbd trash restore {pool}/{id} --image={name}",
            [.place, .trashID, Parameter("name", "New name", .text(.name), help: "Default: its old name.").optional],
            needs: .write(.place)),
        Change(
            "trash/remove", "Remove an image from the trash", "Its scheduled snapshots go with it.",
            command: "rbd trash rm {pool}/{id}", [.place, .trashID], needs: .write(.place), confirming: .trashID),
        Change(
            "undo/restore", "Bring back what was removed", "This can be undone too.", command: "undo restore {id}",
            [.place, .undoID], needs: .write(.place), isPlanned: true),
        Change(
            "undo/forget", "Free what is kept for undo", "It cannot be brought back any more.",
            command: "undo forget {id}", [.place, .undoID], needs: .write(.place), confirming: .undoID),
    ]

    private static let clone = Parameter("destination", "New image", .text(.image))

    static let snapshots = [
        Change(
            "snapshot/create", "Take a snapshot", "It takes no space until the image changes.",
            command: "rbd snap create {image}@{snapshot}", [.image, .snapshot], needs: .write(.image)),
        Change(
            "snapshot/clone", "Clone a snapshot", "The new image shares the snapshot's data until it is written.",
            command: "rbd clone {image}@{snapshot} {destination}", [.image, .snapshot, clone],
            needs: .read(.image), .write(clone)),
        Change(
            "snapshot/rename", "Rename a snapshot", "Its clones stay as they are.",
            command: "rbd snap rename {image}@{snapshot} {image}@{name}",
            [.image, .snapshot, Parameter("name", "New name", .text(.name))], needs: .write(.image)),
        Change(
            "snapshot/unprotect", "Unprotect a snapshot", "It can be removed afterwards.",
            command: "rbd snap unprotect {image}@{snapshot}", [.image, .snapshot], needs: .write(.image)),
        Change(
            "snapshot/rollback", "Roll back to a snapshot", "The image gets the content that it had then.",
            command: "rbd snap rollback {image}@{snapshot}", [.image, .snapshot], needs: .write(.image),
            confirming: .image),
        Change(
            "snapshot/remove", "Remove a snapshot", "The image keeps its present data.",
            command: "rbd snap rm {image}@{snapshot}", [.image, .snapshot], needs: .write(.image),
            confirming: .snapshot),
        Change(
            "snapshot/purge", "Remove all snapshots", "Protected snapshots stay.", command: "rbd snap purge {image}",
            [.image], needs: .write(.image), confirming: .image),
    ]

    private static let openTarget = Right.command(BackupTargetRecord.fetchCommand, [.read, .execute])
    private static let backup = Parameter("backup", "Backup", .text(.name))
    private static let imageID = Parameter(
        "image_id", "Image ID", .text(.name), help: "If several images had this name."
    )
    .optional
    private static let restored = Parameter("destination", "New image", .text(.image), help: "Default: its old name.")

    static let backups = [
        Change(
            "backup/create", "Back up an image", "It can be in use. Only changed blocks are sent.",
            command: "backup create {image} --to={target}", [.image, .target], needs: .write(.image), openTarget),
        Change(
            "backup/restore", "Restore a backup", "This creates an image, and overwrites none.",
            command: "backup restore {target} {image} --at={backup} --image-id={image_id} --as={destination}",
            [
                .image, .target, Parameter("backup", "Backup", .text(.name), help: "Default: the newest.").optional,
                imageID, restored.optional,
            ], needs: .read(.image), .write(restored, or: .image), openTarget, warnings: warningsOfCopying),
        Change(
            "backup/remove", "Remove a backup", "The image's other backups stay complete.",
            command: "backup rm {target} {image} --at={backup} --image-id={image_id}",
            [.image, .target, backup, imageID],
            needs: .read(.image), openTarget, confirming: backup),
    ]

    private static func warningsOfCopying(_ call: Call) async throws -> [String] {
        let spec = try ImageSpec(parsing: call.arguments.required("image"))
        return try await SpaceWarning.ofCopying(
            spec, into: call.arguments.place(restored)?.pool ?? spec.pool, for: call.viewer())
    }
}
