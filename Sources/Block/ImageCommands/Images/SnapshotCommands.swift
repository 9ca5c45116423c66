import ArgumentParser
import CommandSupport
import Glibc
import RADOS
import RBD
import Reports
import Wire

struct SnapshotCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "snap", abstract: "Create, show, remove and roll back to snapshots of images.",
        discussion: "A snapshot is named [pool/]image@snap.",
        subcommands: [
            Create.self, List.self, Remove.self, Purge.self, Rollback.self, Protect.self, Unprotect.self,
            Rename.self, Limit.self, SnapshotScheduleCommand.self,
        ], aliases: ["snapshot"])
}

/// The snapshot that a command operates on, as a spec or as options.
struct SnapshotOptionsGroup: ParsableArguments, TargetArguments {
    @Argument(help: ArgumentHelp("The snapshot, as [pool/]image@snap.", valueName: "snap-spec"))
    var spec: String?
    @OptionGroup var location: PoolAndImageOptions
    @Option(help: "The snapshot's name.")
    var snap: Name?

    /// For commands that operate on the image itself if no snapshot is named.
    var imageOrSnapshotSpec: ImageSpec {
        get throws(CommandError) {
            try ImageSpec(
                spec: spec, pool: location.pool, namespace: location.namespace, image: location.image, snapshot: snap)
        }
    }

    var snapshotSpec: (image: ImageSpec, name: Name) {
        get throws(CommandError) {
            let found = try imageOrSnapshotSpec
            guard let name = found.snapshot else {
                throw CommandError(errno: EINVAL, "'\(found)' names no snapshot: give [pool/]image@snap")
            }
            return (found, name)
        }
    }
    var targets: [String] { get throws { [try imageOrSnapshotSpec.description] } }
}

extension SnapshotCommand {
    struct Create: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "create",
            abstract: "Create a snapshot. It takes no space until the image changes.", aliases: ["add"])
        @OptionGroup var target: SnapshotOptionsGroup
        @Flag(
            name: [.customLong("skip-quiesce"), .customLong("ignore-quiesce-error")],
            help: "For scripts written for Ceph: there are no hooks.")
        var isSoAnyway = false
        @OptionGroup var progress: ProgressOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let (spec, snapshot) = try target.snapshotSpec
            try await clientOptions.rbd { cluster in
                try await progress.run("Creating snap") {
                    try await cluster.images(in: spec.place).createSnapshot(snapshot, of: spec.image, progress: $0)
                }
            }
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ls", abstract: "Show an image's snapshots.", aliases: ["list"])
        @OptionGroup var target: ImageSelectorOptions
        @Flag(name: .shortAndLong, help: "Also show snapshots of groups, and removed ones that have clones.")
        var all = false
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let image = try target.image
            try await clientOptions.rbd { cluster in
                let (images, info) = try await cluster.find(image)
                let snapshots = info.header.snapshots.filter {
                    all && !$0.isKept || !$0.isOfGroup && !$0.isHidden && !$0.isTemporary
                }
                let groups = ImageGroups(images, pool: images.poolID)
                let origins = try await groups.origins(of: snapshots.filter(\.isOfGroup))
                let rows = snapshots.map { snapshot in
                    var row = SnapshotRow(snapshot)
                    if all { row.namespace = .init(snapshot, origins[snapshot.id], in: image.poolSpec) }
                    return row
                }
                clientOptions.output.show(rows, as: XMLNames("snapshots", "snapshot"), plain: Self.text)
            }
        }

        private static func text(_ rows: [SnapshotRow]) -> String {
            guard let first = rows.first else { return "" }
            let titles: [(String, Alignment)] = [
                ("SNAPID", .right), ("NAME", .left), ("SIZE", .left), ("PROTECTED", .left), ("TIMESTAMP", .left),
            ]
            return TextFormat.table(
                titles + (first.namespace == nil ? [] : [("NAMESPACE", .left)]),
                rows.map { row in
                    [
                        "\(row.id)", row.name.text, TextFormat.bytes(row.size), row.protected == "true" ? "yes" : "",
                        row.timestamp,
                    ] + (row.namespace.map { [$0.text] } ?? [])
                })
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "Remove a snapshot.", aliases: ["remove"])
        @OptionGroup var target: SnapshotSelectorOptions
        @Option(help: "The snapshot's number, as `snap ls` shows it.") var snapId: UInt64?
        @Flag(help: "Flatten its clones and remove its protection first.") var force = false
        @OptionGroup var progress: ProgressOptions
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let (image, snapshot) = try target.selectors(number: snapId)
            try await clientOptions.rbd { cluster in
                let (images, info) = try await cluster.find(image)
                let found = try snapshot.find(in: images, info)
                guard force || !found.isHidden else {
                    throw CommandError(
                        errno: EBUSY,
                        "snapshot \(found.id) of image '\(info.name)' was removed and is kept for its clones: "
                            + "flatten them, or give --force")
                }
                let clones = force ? try await images.locations(ofChildrenOf: info, at: found.id) : []
                if let trashed = clones.first(where: { $0.name == nil }) {
                    throw CommandError(
                        errno: EBUSY,
                        "snapshot '\(info.name)@\(found.name)' has a clone in the trash, \(trashed.id): remove or restore it"
                    )
                }
                let planner = ImagePlanner("rbd snap rm", images, of: cluster)
                let plan = try await planner.plan(removing: found, of: info, isForced: force)
                try await planOptions.carryOut(plan, by: planner, output: clientOptions.output) {
                    if !plan.users.isEmpty {
                        Notice.printMessage(
                            "snapshot '\(info.name)@\(found.name)' is in use by \(plan.users.prefix(8).joined(separator: ", ")), whose reads will fail"
                        )
                    }
                    try await progress.run("Removing snap") { report in
                        guard force else { return try await images.removeSnapshot(found, of: info) }
                        for clone in clones {
                            guard let name = clone.name else { continue }
                            try await cluster.images(in: clone.place).pinned(name, toID: clone.id).flatten(
                                name, progress: report)
                        }
                        if found.isProtected { try await images.protectSnapshot(found, of: info, false) }
                        // A hidden snapshot is removed automatically with its last clone.
                        let (_, now) = try await cluster.find(image)
                        guard now.id == info.id else { throw RBDError.replaced(images.store.displayName(info.name)) }
                        guard let left = now.header.snapshots.first(where: { $0.id == found.id }) else { return }
                        try await images.removeSnapshot(left, of: now)
                    }
                }
            }
        }
    }

    struct Purge: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "purge",
            abstract: "Remove all snapshots of an image that are not protected.")
        @OptionGroup var target: ImageSelectorOptions
        @OptionGroup var progress: ProgressOptions
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let image = try target.image
            try await clientOptions.rbd { cluster in
                let (images, info) = try await cluster.find(image)
                let planner = ImagePlanner("rbd snap purge", images, of: cluster)
                let plan = try await planner.plan(purgingSnapshotsOf: info)
                try await planOptions.carryOut(plan, by: planner, output: clientOptions.output) {
                    try await progress.run("Removing all snapshots") { report in
                        do throws(RBDError) { try await images.purgeSnapshots(of: info, progress: report) } catch {
                            // Ceph's `rbd` succeeds if only protected snapshots remain, and scripts rely on that.
                            let left = try await cluster.find(image).info.header.snapshots.filter {
                                !$0.isOfGroup && !$0.isHidden
                            }
                            guard Invocation.current.program == .rbd, error.errno == EBUSY,
                                left.allSatisfy(\.isProtected)
                            else { throw error }
                            clientOptions.output.printMessage("\(error)")
                        }
                    }
                }
            }
        }
    }

    struct Rollback: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rollback",
            abstract: "Restore an image to a snapshot.", aliases: ["revert"])
        @OptionGroup var target: SnapshotOptionsGroup
        @OptionGroup var progress: ProgressOptions
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let (spec, snapshot) = try target.snapshotSpec
            try await clientOptions.rbd { cluster in
                var sizes = (before: ByteCount(0), after: ByteCount(0))
                let planner = try await ImagePlanner("rbd snap rollback", in: spec.place, of: cluster)
                let info = try await planner.images.info(spec.image)
                let found = try planner.preview.rollback(of: info, to: snapshot)
                let plan = try await planner.plan(rollingBack: [(info, found)])
                try await planOptions.carryOut(plan, by: planner, output: clientOptions.output) {
                    try await progress.run("Rolling back to snapshot") {
                        sizes = try await Images(planner.images.store.pinned(to: info, at: found)).rollBack(
                            spec.image, to: snapshot, progress: $0)
                    }
                }
                guard sizes.before != sizes.after else { return }
                var (old, new) = (TextFormat.bytes(sizes.before.rawValue), TextFormat.bytes(sizes.after.rawValue))
                if old == new { (old, new) = ("\(sizes.before) B", "\(sizes.after) B") }
                clientOptions.output.printMessage(
                    "image '\(spec.place)/\(spec.image)' has \(new) again, as at the snapshot; it had \(old)")
            }
        }
    }

    struct Protect: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "protect", abstract: "Prevent a snapshot from being removed.")
        @OptionGroup var target: SnapshotSelectorOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            try await target.setProtected(true, clientOptions)
        }
    }

    struct Unprotect: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "unprotect", abstract: "Allow a snapshot to be removed again.")
        @OptionGroup var target: SnapshotSelectorOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            try await target.setProtected(false, clientOptions)
        }
    }
}

/// A line of `rbd snap ls`.
private struct SnapshotRow: Report {
    var id: UInt64
    var name: Name
    /// The size of the image at the snapshot, in bytes.
    var size: UInt64
    /// `true` or `false`, as a string, like in Ceph.
    var protected: String
    /// The creation time, in the local time zone.
    var timestamp: String
    /// The snapshot's namespace; present only if all snapshots were requested.
    var namespace: Namespace?

    /// What a snapshot belongs to.
    struct Namespace: Codable {
        /// `user`, `group`, or `trash` for one that was removed and is kept for its clones.
        var type: String
        /// The snapshot's name before it was removed.
        var originalName: Name?
        /// For a group snapshot: the pool, the group and the group snapshot's name.
        var pool: Name?
        var group: Name?
        var groupSnap: Name?

        private enum CodingKeys: String, CodingKey {
            case type, originalName, pool, group
            case groupSnap = "group snap"
        }

        init(_ snapshot: ImageSnapshot, _ origin: (group: Name, snapshot: Name)?, in location: PoolSpec) {
            type = snapshot.isHidden ? "trash" : snapshot.isOfGroup ? "group" : snapshot.service?.rawValue ?? "user"
            originalName = snapshot.formerName
            guard let origin else { return }
            (pool, group, groupSnap) = (location.pool, origin.group, origin.snapshot)
        }

        var text: String {
            if let originalName { return "\(type) (\(originalName))" }
            guard let pool, let group, let groupSnap else { return type }
            return "\(type) (\(pool)/\(group)@\(groupSnap))"
        }
    }

    init(_ snapshot: ImageSnapshot) {
        id = snapshot.id.rawValue
        name = snapshot.name
        size = snapshot.size.rawValue
        protected = snapshot.isProtected ? "true" : "false"
        timestamp = TextFormat.localTime(snapshot.created)
    }
}
