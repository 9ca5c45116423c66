import ArgumentParser
import CommandSupport
import Glibc
import RBD
import Reports
import Wire

struct LockCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lock", abstract: "Show, take and break the locks of images.",
        subcommands: [List.self, Add.self, Remove.self])

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ls", abstract: "Show the locks of an image. The client that writes to it holds `auto`.",
            aliases: ["list"])
        @OptionGroup var target: ImageOptionsGroup
        @OptionGroup var clientOptions: ClientOptions

        private struct Row: Report {
            /// The id of the lock.
            var id: String
            /// The client that holds the lock.
            var locker: String
            /// Equal to `locker`, in the form that `osd blocklist add` accepts.
            var address: String
            /// The client's name, and the peer that uses the image through it.
            var name: String
        }

        func run() async throws {
            let spec = try target.imageSpec
            try await clientOptions.images(in: spec.place) { images in
                let locks = try await images.locks(of: spec.image)
                let rows = locks.map { lock in
                    let client = "client.\(String(lock.client, radix: 16))"
                    return Row(id: lock.id, locker: client, address: client, name: lock.address)
                }
                clientOptions.output.show(rows, as: XMLNames("locks", "lock")) {
                    Self.text($0, tag: locks.compactMap(\.tag).first)
                }
            }
        }

        private static func text(_ rows: [Row], tag: Name?) -> String {
            guard !rows.isEmpty else { return "" }
            let kind = tag == nil ? "exclusive" : "shared"
            return (rows.count == 1 ? "There is 1 \(kind) lock" : "There are \(rows.count) \(kind) locks")
                + " on this image.\n" + (tag.map { "Lock tag: \($0)\n" } ?? "")
                + TextFormat.table(
                    ["Locker", "ID", "Address", "Name"].map { ($0, .left) },
                    rows.map { [$0.locker, $0.id, $0.address, $0.name] })
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Take an advisory lock: others can see it, but it stops no NBD client.")
        @OptionGroup var target: ImageArguments
        @Option(help: ArgumentHelp("Share the lock with others that give the same tag.", valueName: "tag"))
        var shared: Name?
        @OptionGroup var clientOptions: ClientOptions

        /// Refused while a client writes to the image, because the holder of a lock expects exclusive access.
        func run() async throws {
            let (spec, arguments) = try target.split(["lock's name"])
            try await clientOptions.images(in: spec.place) {
                try await $0.addLock(Name(arguments[0]), sharing: shared, on: spec.image)
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "Take a lock away from its holder; `auto` ends its writes.",
            aliases: ["remove"])
        @OptionGroup var target: ImageArguments
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let (spec, arguments) = try target.split(["lock's name", "locker"])
            let digits = arguments[1].hasPrefix("client.") ? arguments[1].dropFirst(7) : ""
            guard let client = UInt64(digits, radix: 16) else {
                throw CommandError(
                    errno: EINVAL,
                    "'\(ImageSpec.displayName(arguments[1]))' is not a locker: give one as 'rbd lock ls' names it")
            }
            try await clientOptions.rbd { cluster in
                let planner = try await ImagePlanner("rbd lock rm", in: spec.place, of: cluster)
                let info = try await planner.images.info(spec.image), images = planner.images.pinned(to: info)
                let (id, owner) = (Name(arguments[0]), info.header.owner)
                let held = try await images.locks(of: spec.image).first { $0.client == client && Name($0.id) == id }
                guard let holder = held?.address ?? (owner?.client == client ? owner?.name : nil) else {
                    throw CommandError(
                        errno: ENOENT,
                        "image '\(images.store.displayName(spec.image))' has no such lock: see 'rbd lock ls'")
                }
                let lock = Plan.Item("lock", id: "\(arguments[1]) \(id)", name: id)
                let plan = planner.plan(fencing: lock, name: holder, of: info)
                try await planOptions.carryOut(plan, by: planner, output: clientOptions.output) {
                    try await images.removeLock(id, of: client, on: spec.image)
                }
            }
        }
    }
}
