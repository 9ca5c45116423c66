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
            "image/flatten", "Flatten a clone", "It gets all its data, and needs its parent no longer.",
            command: "rbd flatten {image}", [.image], needs: .write(.image), loss: lossOfCopying),
        Change(
            "image/trash", "Move an image to the trash", "It can be restored until it is removed from there.",
            command: "rbd trash mv {image}", [.image], needs: .write(.image), confirming: .image,
            loss: { try await DeletionWarning.ofTrashing($0.arguments.spec, for: $0.viewer()) }),
        Change(
            "image/remove", "Remove an image", "It does not go to the trash. It may also be incomplete.",
            command: "rbd rm {image}", [.image], needs: .write(.image), confirming: .image,
            loss: { ["All data of \(try $0.arguments.spec) is lost, with its scheduled snapshots."] }),
        Change(
            "trash/restore", "Restore an image from the trash", "It returns with its snapshots.",
            command: "rbd trash restore {pool}/{id} --image={name}",
            [.place, .trashID, Parameter("name", "New name", .text(.name), help: "Default: its old name.").optional],
            needs: .write(.place)),
        Change(
            "trash/remove", "Remove an image from the trash", "This cannot be undone.",
            command: "rbd trash rm {pool}/{id}", [.place, .trashID], needs: .write(.place), confirming: .trashID,
            loss: {
                try await DeletionWarning.ofRemoving(
                    trashed: $0.arguments.required("id"), in: PoolSpec(parsing: $0.arguments.required("pool")),
                    for: $0.viewer())
            }),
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
            "snapshot/rollback", "Roll back to a snapshot", "The image gets the content that it had then.",
            command: "rbd snap rollback {image}@{snapshot}", [.image, .snapshot], needs: .write(.image),
            confirming: .image, loss: { try await DeletionWarning.ofRollback(to: $0.arguments.spec, for: $0.viewer()) }),
        Change(
            "snapshot/remove", "Remove a snapshot", "This cannot be undone.",
            command: "rbd snap rm {image}@{snapshot}", [.image, .snapshot], needs: .write(.image),
            confirming: .snapshot,
            loss: { try await DeletionWarning.ofRemoving(snapshot: $0.arguments.spec, for: $0.viewer()) }),
        Change(
            "snapshot/purge", "Remove all snapshots", "This cannot be undone.", command: "rbd snap purge {image}",
            [.image], needs: .write(.image), confirming: .image,
            loss: { try await DeletionWarning.ofPurging(snapshotsOf: $0.arguments.spec, for: $0.viewer()) }),
    ]

    private static let openTarget = Right.command(BackupTargetRecord.fetchCommand, [.read, .execute])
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
                Parameter("image_id", "Image ID", .text(.name), help: "If several images had this name.").optional,
                restored.optional,
            ], needs: .read(.image), .write(restored, or: .image), openTarget, loss: lossOfCopying),
    ]

    private static func lossOfCopying(_ call: Call) async throws -> [String] {
        let spec = try call.arguments.spec
        return try await DeletionWarning.ofCopying(
            spec, into: call.arguments.place(restored)?.pool ?? spec.pool, for: call.viewer())
    }
}

extension Arguments {
    /// The image, with its snapshot if one is named.
    fileprivate var spec: ImageSpec {
        get throws { try ImageSpec(parsing: required("image") + (self["snapshot"].map { "@" + $0 } ?? "")) }
    }
}
