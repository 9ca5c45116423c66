import Authentication

extension Change {
    private static let image = Parameter("image", "Image", .text(.name), help: "Default: all images of the pool.")
        .optional
    private static let group = Parameter("group", "Group", .text(.name), help: "Instead of an image.").optional
    private static let interval = Parameter("interval", "Every", .text(.duration), help: "Such as 30m, 12h, 1d or 1w.")
    private static let start = Parameter("start", "At", .text(.timeOfDay), help: "One of the times, in UTC.").optional
    private static let keep = Parameter(
        "keep", "Keep", .text(.retention),
        help: "7d,4w keeps one for each of the last 7 days and 4 weeks. A number keeps so many of the newest.")
    private static let keepRemoved = Parameter(
        "keep_removed", "Keep after removal", .text(.duration),
        help: "For a pool: how long the backups of a removed image stay. Default: forever.")
    private static let verify = Parameter(
        "verify", "Verify every", .text(.duration), help: "How often all backups are read. Default: never.")

    private static let poolOptions = "--pool={pool.name} --namespace={pool.namespace}"
    private static let imageOptions = "\(poolOptions) --image={image}"
    private static let groupOptions = "\(imageOptions) --group={group}"

    static let schedules = [
        Change(
            "schedule/snapshot/set", "Schedule snapshots",
            "This replaces the present schedule, if there is one.",
            command: "rbd snap schedule add {interval} {start} --keep={keep} \(groupOptions) --replace",
            [.place, image, group, interval, start, keep], needs: .write(.place), confirming: image, group, .place),
        Change(
            "schedule/snapshot/remove", "Remove a snapshot schedule", "The snapshots that it has taken stay.",
            command: "rbd snap schedule rm \(groupOptions)", [.place, image, group], needs: .write(.place)),
        Change(
            "schedule/backup/set", "Schedule backups",
            "This replaces the present schedule to the target, if there is one.",
            command: "backup schedule add {interval} {start} --to={target} --keep={keep} "
                + "--keep-removed={keep_removed} --verify={verify} \(groupOptions) --replace",
            [.place, image, group, .target, interval, start, keep, keepRemoved.optional, verify.optional],
            needs: .read(.place), .command("backup schedule add", [.read, .write, .execute]), confirming: image, group,
            .place),
        Change(
            "schedule/backup/remove", "Remove a backup schedule", "The backups that it has made stay.",
            command: "backup schedule rm --to={target} \(groupOptions)", [.place, image, group, .target],
            needs: .read(.place), .command("backup schedule rm", [.read, .write, .execute])),
        Change(
            "schedule/mirror/add", "Schedule the mirror", "Images are copied to the other site at these times.",
            command: "rbd mirror snapshot schedule add {interval} {start} \(imageOptions)",
            [.place, image, interval, start], needs: .write(.place)),
        Change(
            "schedule/mirror/remove", "Remove a mirror schedule", "The copies at the other site stay.",
            command: "rbd mirror snapshot schedule rm {interval} {start} \(imageOptions)",
            [.place, image, interval, start], needs: .write(.place)),
        Change(
            "schedule/trash/add", "Schedule purges of the trash",
            "At these times, all expired images in the trash are removed for good.",
            command: "rbd trash purge schedule add {interval} {start} \(poolOptions)", [.place, interval, start],
            needs: .write(.place), confirming: .place),
        Change(
            "schedule/trash/remove", "Remove a purge schedule", "The images in the trash stay.",
            command: "rbd trash purge schedule rm {interval} {start} \(poolOptions)", [.place, interval, start],
            needs: .write(.place)),
    ]
}
