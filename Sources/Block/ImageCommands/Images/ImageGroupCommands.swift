import ArgumentParser
import CommandSupport
import Glibc
import RBD
import Reports
import Wire

/// An image group, or a snapshot of one, as users write it: `[pool/[namespace/]]group[@snap]`.
typealias ImageGroupSpec = ImageSpec

struct ImageGroupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "group", abstract: "Groups of images that get snapshots at the same moment.",
        discussion: "A group is named [pool/]group, a snapshot of it [pool/]group@snap.",
        subcommands: [
            Create.self, List.self, Remove.self, Rename.self, ImageGroupMembers.self, ImageGroupSnapshots.self,
        ])

    struct Create: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "create", abstract: "Create a group.")
        @OptionGroup var target: GroupOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let group = try target.spec()
            try await clientOptions.withGroups(in: group.place) { try await $0.create(group.image) }
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ls", abstract: "Show the groups of a pool.", aliases: ["list"])
        @OptionGroup var location: PoolSpecOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let location = try location.spec
            try await clientOptions.withGroups(in: location) { groups in
                clientOptions.output.show(try await groups.list(), as: XMLNames("groups", "name")) {
                    $0.map { "\($0)\n" }.joined()
                }
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "Remove a group with its snapshots; its images stay.", aliases: ["remove"])
        @OptionGroup var target: GroupOptions
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let group = try target.spec()
            try await clientOptions.rbd { cluster in
                let planner = try await ImagePlanner("rbd group rm", in: group.place, of: cluster)
                let (id, snapshots, pinned) = try await ImageGroups(planner.images.store).lookUp(group.image, at: nil)
                let item = planner.item(group: group.image, id: id)
                let plan = Plan(
                    planner.command, targets: [item],
                    losses: [item] + snapshots.map { planner.item(group: group.image, id: id, at: $0) },
                    notes: ["Its images stay."],
                    undoSeconds: snapshots.isEmpty ? nil : try await planner.images.undoPeriod())
                try await planOptions.carryOut(plan, by: planner, output: clientOptions.output) {
                    try await pinned.remove(group.image)
                }
            }
        }
    }

    struct Rename: AsyncParsableCommand, TargetArguments {
        static let configuration = CommandConfiguration(commandName: "rename", abstract: "Give a group another name.")
        @OptionGroup var target: GroupOptions
        @Option(help: "The pool of the new name: that of the old one.") var destPool: Name?
        @Option(help: "The namespace of the new name: that of the old one.") var destNamespace: Name?
        @Option(help: "The group's new name.") var destGroup: String?
        @OptionGroup var clientOptions: ClientOptions
        private var specs: (old: ImageGroupSpec, new: ImageGroupSpec) {
            get throws(CommandError) {
                let (group, arguments) = try target.splitArguments(destGroup == nil ? ["new name"] : [])
                let other = try ImageSpec(
                    spec: arguments.first, pool: destPool, namespace: destNamespace, image: destGroup, from: group.place
                )
                return (group, other)
            }
        }
        var targets: [String] { get throws { [try specs.old.description, try specs.new.description] } }
        func run() async throws {
            let (group, other) = try specs
            guard group.place == other.place else {
                throw CommandError(errno: EINVAL, "a group stays in its pool: '\(other)' would be in another")
            }
            try await clientOptions.withGroups(in: group.place) { try await $0.rename(group.image, to: other.image) }
        }
    }
}

/// The group that a command operates on, as a spec or as options, and the command's other positional arguments.
struct GroupOptions: ParsableArguments, TargetArguments {
    @Argument(
        help: ArgumentHelp("The group, as [pool/]group; then the other arguments.", valueName: "group-spec"))
    var words: [String] = []
    @Option(name: .shortAndLong, help: "The pool's name.") var pool: Name?
    @Option(help: "The namespace's name.") var namespace: Name?
    @Option(help: "The group's name.") var group: String?

    func splitArguments(
        _ others: [String], orMore: Bool = false, snapshot: Name? = nil
    ) throws(CommandError) -> (group: ImageGroupSpec, others: [String]) {
        var arguments = words[...]
        let spec = try ImageSpec(
            spec: group == nil ? arguments.popFirst() : nil, pool: pool, namespace: namespace, image: group,
            snapshot: snapshot)
        return (spec, try ImageArguments.requireArgumentCount(arguments, others, orMore: orMore))
    }

    var targets: [String] { get throws { [try splitArguments([], orMore: true).group.description] } }

    func spec() throws(CommandError) -> ImageGroupSpec { try splitArguments([]).group }
}

struct ImageGroupMembers: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "image", abstract: "Put images into groups.", subcommands: [Add.self, List.self, Remove.self])

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "add", abstract: "Put an image into a group.")
        @OptionGroup var target: MemberOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let (group, image) = try target.specsInSamePool
            try await clientOptions.withGroups(in: group.place) { try await $0.add(image.image, to: group.image) }
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ls", abstract: "Show the images of a group.", aliases: ["list"])
        @OptionGroup var target: GroupOptions
        @OptionGroup var clientOptions: ClientOptions

        private struct Row: Report {
            var image: Name
            var pool: Name
            var namespace: Name
            /// Always 0, which means attached. Images that an interrupted command has only partly added are not shown.
            var state = 0
        }

        func run() async throws {
            let group = try target.spec()
            try await clientOptions.withGroups(in: group.place) { groups in
                let rows = try await groups.images(of: group.image).map {
                    Row(image: $0, pool: group.pool, namespace: group.place.namespace)
                }
                clientOptions.output.show(rows, as: XMLNames("images", "image")) {
                    $0.map { "\(group.place)/\($0.image)\n" }.joined()
                }
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "Take an image out of a group.", aliases: ["remove"])
        @OptionGroup var target: MemberOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let (group, image) = try target.specsInSamePool
            try await clientOptions.withGroups(in: group.place) { try await $0.remove(image.image, from: group.image) }
        }
    }
}

/// A group and an image, as specs or as options.
struct MemberOptions: ParsableArguments, TargetArguments {
    @Argument(help: ArgumentHelp("The group and the image, as [pool/]group and [pool/]image.", valueName: "spec"))
    var words: [String] = []
    @Option(name: .shortAndLong, help: "The pool of both.") var pool: Name?
    @Option(help: "The group's pool.") var groupPool: Name?
    @Option(help: "The group's namespace.") var groupNamespace: Name?
    @Option(help: "The group's name.") var group: String?
    @Option(help: "The image's pool.") var imagePool: Name?
    @Option(help: "The image's namespace.") var imageNamespace: Name?
    @Option(help: "The image's name.") var image: Name?

    var specs: (group: ImageGroupSpec, image: ImageSpec) {
        get throws(CommandError) {
            var arguments = words[...]
            let groupSpec = try ImageSpec(
                spec: group == nil ? arguments.popFirst() : nil, pool: groupPool ?? pool, namespace: groupNamespace,
                image: group)
            let imageSpec = try ImageSpec(
                spec: image == nil ? arguments.popFirst() : nil, pool: imagePool ?? pool, namespace: imageNamespace,
                image: image?.text)
            _ = try ImageArguments.requireArgumentCount(arguments, [])
            return (groupSpec, imageSpec)
        }
    }
    var specsInSamePool: (group: ImageGroupSpec, image: ImageSpec) {
        get throws(CommandError) {
            let (group, image) = try specs
            guard image.place == group.place else {
                throw CommandError(
                    errno: EINVAL, "a group has images of its own pool: '\(image)' is not in \(group.place)")
            }
            return (group, image)
        }
    }
    var targets: [String] { get throws { [try specs.group.description, try specs.image.description] } }
}

/// The snapshot of a group that a command operates on.
struct GroupSnapshotOptions: ParsableArguments, TargetArguments {
    @OptionGroup var target: GroupOptions
    @Option(help: "The snapshot's name.") var snap: Name?

    func splitArguments(_ others: [String]) throws(CommandError) -> (group: ImageGroupSpec, others: [String]) {
        try target.splitArguments(others, snapshot: snap)
    }

    static func requireSnapshotName(_ spec: ImageGroupSpec) throws(CommandError) -> (
        group: ImageGroupSpec, snapshot: Name
    ) {
        guard let snapshot = spec.snapshot else {
            throw CommandError(errno: EINVAL, "'\(spec)' names no snapshot: give [pool/]group@snap")
        }
        return (spec, snapshot)
    }
    var spec: (group: ImageGroupSpec, snapshot: Name) {
        get throws(CommandError) { try Self.requireSnapshotName(splitArguments([]).group) }
    }
    var targets: [String] {
        get throws { [try target.splitArguments([], orMore: true, snapshot: snap).group.description] }
    }
}

struct ImageGroupSnapshots: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "snap", abstract: "Create, show, remove and roll back to snapshots of groups.",
        subcommands: [Create.self, List.self, Remove.self, Rename.self, Rollback.self])

    struct Create: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "create", abstract: "Create a snapshot of all images of a group, at the same moment.")
        @OptionGroup var target: GroupSnapshotOptions
        @Flag(
            name: [.customLong("skip-quiesce"), .customLong("ignore-quiesce-error")],
            help: "For scripts written for Ceph: there are no hooks.")
        var isSoAnyway = false
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let (group, snapshot) = try target.spec
            try await clientOptions.withGroups(in: group.place) {
                try await $0.createSnapshot(snapshot, of: group.image)
            }
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ls", abstract: "Show the snapshots of a group.", aliases: ["list"])
        @OptionGroup var target: GroupOptions
        @OptionGroup var clientOptions: ClientOptions

        private struct Row: Report {
            var snapshot: Name
            /// `complete`, or `incomplete` during its creation or removal, or after either was interrupted.
            var state: String
        }

        func run() async throws {
            let group = try target.spec()
            try await clientOptions.withGroups(in: group.place) { groups in
                let rows = try await groups.snapshots(of: group.image).map {
                    Row(snapshot: $0.name, state: $0.isComplete ? "complete" : "incomplete")
                }
                clientOptions.output.show(rows, as: XMLNames("group_snaps", "group_snap")) { rows in
                    TextFormat.table([("NAME", .left), ("STATUS", .left)], rows.map { [$0.snapshot.text, $0.state] })
                }
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "Remove a snapshot of a group.", aliases: ["remove"])
        @OptionGroup var target: GroupSnapshotOptions
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let (group, snapshot) = try target.spec
            try await clientOptions.rbd { cluster in
                let planner = try await ImagePlanner("rbd group snap rm", in: group.place, of: cluster)
                let (id, found, pinned) = try await ImageGroups(planner.images.store).lookUp(group.image, at: snapshot)
                let items = found.map { planner.item(group: group.image, id: id, at: $0) }
                let plan = Plan(
                    planner.command, targets: items, losses: items, notes: ["The images keep their data."],
                    undoSeconds: try await planner.images.undoPeriod())
                try await planOptions.carryOut(plan, by: planner, output: clientOptions.output) {
                    try await pinned.removeSnapshot(snapshot, of: group.image)
                }
            }
        }
    }

    struct Rename: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rename", abstract: "Give a snapshot of a group another name.")
        @OptionGroup var target: GroupSnapshotOptions
        @Option(help: "Its new name.") var destSnap: Name?
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let (spec, arguments) = try target.splitArguments(destSnap == nil ? ["new name"] : [])
            let name = destSnap ?? Name(arguments.first ?? "")
            let (group, snapshot) = try GroupSnapshotOptions.requireSnapshotName(spec)
            try await clientOptions.withGroups(in: group.place) {
                try await $0.renameSnapshot(snapshot, of: group.image, to: name)
            }
        }
    }

    struct Rollback: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rollback", abstract: "Restore all images of a group to a snapshot.")
        @OptionGroup var target: GroupSnapshotOptions
        @OptionGroup var progress: ProgressOptions
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let (group, snapshot) = try target.spec
            try await clientOptions.rbd { cluster in
                let planner = try await ImagePlanner("rbd group snap rollback", in: group.place, of: cluster)
                let (id, found, pinned) = try await ImageGroups(planner.images.store).lookUp(group.image, at: snapshot)
                let (infos, own) = try await pinned.imagesToRollBack(group.image, to: snapshot)
                let plan = try await planner.plan(
                    rollingBack: try infos.map { ($0, try planner.images.find(own, $0)) },
                    group: planner.item(group: group.image, id: id, at: found[0]))
                try await planOptions.carryOut(plan, by: planner, output: clientOptions.output) {
                    try await progress.run("Rolling back to group snapshot") {
                        try await pinned.rollBack(group.image, to: snapshot, progress: $0)
                    }
                }
            }
        }
    }
}

extension ClientOptions {
    /// Runs a command on the groups of a pool or namespace.
    fileprivate func withGroups(in location: PoolSpec, _ body: (ImageGroups) async throws -> Void) async throws {
        try await images(in: location) { try await body(ImageGroups($0, pool: $0.poolID)) }
    }
}
