import ArgumentParser
import CommandSupport
import Glibc
import RBD
import Reports
import Wire

/// `ceph rbd task …`: long operations on images. Ceph's manager runs them in the background. Here, the command runs
/// them, and ends when they are done.
struct ImageTaskCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "task", abstract: "For scripts written for Ceph: tasks finish before the command returns.",
        shouldDisplay: false, subcommands: [Add.self, List.self, Cancel.self])

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Run a task on an image.",
            subcommands: [Flatten.self, Remove.self, Trash.self, Migration.self])

        struct Flatten: AsyncParsableCommand {
            static let configuration = CommandConfiguration(commandName: "flatten", abstract: "Flatten a clone.")
            @OptionGroup var target: ImageOptionsGroup
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws {
                let spec = try target.imageSpec
                try await clientOptions.images(in: spec.place) {
                    try await $0.flatten(spec.image, progress: nil)
                    clientOptions.printTask("flatten", "Flattening image", of: spec)
                }
            }
        }

        struct Remove: AsyncParsableCommand {
            static let configuration = CommandConfiguration(commandName: "remove", abstract: "Remove an image.")
            @OptionGroup var target: ImageOptionsGroup
            @OptionGroup var planOptions: PlanOptions
            @OptionGroup var clientOptions: ClientOptions
            func run() async throws {
                let spec = try target.imageSpec
                try await clientOptions.rbd {
                    try await $0.remove(spec, .hidden, planOptions, clientOptions.output)
                    if !planOptions.dryRun { clientOptions.printTask("remove", "Removing image", of: spec) }
                }
            }
        }

        struct Trash: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "trash", abstract: "Tasks on the trash.", subcommands: [Remove.self])

            struct Remove: AsyncParsableCommand {
                static let configuration = CommandConfiguration(
                    commandName: "remove", abstract: "Remove an image in the trash for good.")
                @OptionGroup var target: TrashedOptions
                @OptionGroup var planOptions: PlanOptions
                @OptionGroup var clientOptions: ClientOptions
                func run() async throws {
                    let id = try target.id
                    try await clientOptions.rbd {
                        try await $0.removeFromTrash(id, isForced: false, .hidden, planOptions, clientOptions.output)
                        if !planOptions.dryRun { clientOptions.printTask("trash remove", "Removing image", of: id) }
                    }
                }
            }
        }

        struct Migration: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                commandName: "migration", abstract: "Tasks on migrating images.",
                subcommands: [Execute.self, Commit.self, Abort.self])

            struct Execute: AsyncParsableCommand {
                static let configuration = CommandConfiguration(commandName: "execute", abstract: "Copy the data.")
                @OptionGroup var target: ImageOptionsGroup
                @OptionGroup var clientOptions: ClientOptions
                func run() async throws {
                    let spec = try target.imageSpec
                    try await clientOptions.rbd { cluster in
                        try await Interruption.cancelingOnSignal {
                            try await cluster.migrator(spec.place).execute(spec.image, progress: nil)
                        }
                        clientOptions.printTask("migrate execute", "Migrating image", of: spec)
                    }
                }
            }

            struct Commit: AsyncParsableCommand {
                static let configuration = CommandConfiguration(
                    commandName: "commit", abstract: "Remove the old image.")
                @OptionGroup var planOptions: PlanOptions
                @OptionGroup var target: ImageOptionsGroup
                @OptionGroup var clientOptions: ClientOptions
                func run() async throws {
                    let spec = try target.imageSpec
                    try await clientOptions.rbd { cluster in
                        try await cluster.commitMigration(
                            of: spec, isForced: false, .hidden, planOptions, clientOptions.output)
                        guard !planOptions.dryRun else { return }
                        clientOptions.printTask("migrate commit", "Committing image migration for", of: spec)
                    }
                }
            }

            struct Abort: AsyncParsableCommand {
                static let configuration = CommandConfiguration(commandName: "abort", abstract: "Remove the new image.")
                @OptionGroup var target: ImageOptionsGroup
                @OptionGroup var clientOptions: ClientOptions
                func run() async throws {
                    let spec = try target.imageSpec
                    try await clientOptions.rbd { cluster in
                        try await Interruption.cancelingOnSignal {
                            try await cluster.migrator(spec.place).abort(spec.image, progress: nil)
                        }
                        clientOptions.printTask("migrate abort", "Aborting image migration for", of: spec)
                    }
                }
            }
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "Show that no tasks are pending.", aliases: ["ls"])
        @Argument(help: "A task's id.") var id: String?
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws { try await clientOptions.rbd { _ in try clientOptions.listTasks(id) } }
    }

    struct Cancel: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "cancel", abstract: "Report that no tasks are pending.")
        @Argument(help: "A task's id.") var id: String
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws { try await clientOptions.rbd { _ in try clientOptions.listTasks(id) } }
    }
}

// The operation has already finished, but scripts for Ceph expect a message about a started task.
extension ClientOptions {
    /// Prints a finished task on an image.
    fileprivate func printTask(_ action: String, _ message: String, of spec: ImageSpec) {
        showTask(action, "\(message) \(spec)", spec.place, ["image_name": spec.image])
    }

    /// Prints a finished task on an image in the trash.
    fileprivate func printTask(_ action: String, _ message: String, of id: TrashedImage) {
        showTask(action, "\(message) \(id.poolSpec)/\(id.id)", id.poolSpec, ["image_id": id.id])
    }

    private func showTask(_ action: String, _ message: String, _ location: PoolSpec, _ image: JSONFields) {
        var (refs, random) = (image, SystemRandomNumberGenerator())
        (refs["action"], refs["pool_name"], refs["pool_namespace"]) = (action, location.pool, location.namespace)
        let task: JSONFields = [
            "sequence": 1, "id": UniqueID(using: &random).description, "message": message, "refs": refs,
        ]
        output.show(text: output.asStructured.text(CephReport(task), as: XMLNames("task")))
    }

    /// Prints an empty task list, because every task finishes before its command exits. Throws ENOENT if a task id is
    /// given.
    fileprivate func listTasks(_ id: String?) throws(CommandError) {
        if let id { throw CommandError(errno: ENOENT, "there is no task '\(id)': each is done when its command ends") }
        output.show(text: output.asStructured.text(CephReport([JSONFields]()), as: XMLNames("tasks")))
    }
}
