import ArgumentParser
import CommandSupport
import Glibc
import RADOS
import RBD
import Reports
import Wire

struct AttachmentCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "attachment", abstract: "List who may write to an image, and end a writer for good.",
        discussion: """
            An image with attachments is read-only for clients that present none. A client presents its number with \
            `rbd device map -o attachment=NUMBER`, or in the export's name, as IMAGE@@attachment=NUMBER.
            """,
        subcommands: [List.self, Add.self, Remove.self, Require.self])

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ls", abstract: "Show the attachments of an image.", aliases: ["list"])
        @OptionGroup var target: ImageOptionsGroup
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let spec = try target.imageSpec
            try await clientOptions.images(in: spec.place) { images in
                let rows = AttachmentRow.all(in: try await images.leading(to: spec.image).info.header)
                clientOptions.output.show(rows, as: XMLNames("attachments", "attachment")) { rows in
                    TextFormat.table(
                        [("NUMBER", .right), ("HOLDER", .left), ("ACCESS", .left)],
                        rows.map { ["\($0.number)", Text.clean($0.holder.text), $0.access] })
                }
            }
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Add an attachment for a holder, such as a host, and print its number.",
            discussion: "Give the image and the holder's name. The image requires attachments from then on.")
        @OptionGroup var target: ImageArguments
        @Option(
            help: ArgumentHelp(
                """
                The holder is the NVMe host with this NQN: print the commands that connect it. It may also get a \
                snapshot, which does not affect the image's writers.
                """, valueName: "host-nqn"))
        var nvme: String?
        @Option(
            help: ArgumentHelp(
                "Admit only the NVMe host that also has this id in its /etc/nvme/hostid. Others lose their paths.",
                valueName: "uuid"))
        var hostId: String?
        @Flag(help: "The holder may only read.") var readOnly = false
        @Flag(help: "Let the holder's writes wait while the pool is full, instead of failing.") var waitForSpace = false
        @OptionGroup var clientOptions: ClientOptions

        private var options: ImageAttachment.Options {
            get throws(CommandError) {
                guard let hostId else { return .init(waitsForSpace: waitForSpace) }
                guard nvme != nil else {
                    throw CommandError(
                        errno: EINVAL, "only an NVMe host has a host id: add --nvme, or leave --host-id out",
                        isUsage: true)
                }
                guard let id = UniqueID(String(hostId.filter { !$0.isWhitespace })), id != UniqueID(high: 0, low: 0)
                else {
                    throw CommandError(
                        errno: EINVAL,
                        "'\(Text.short(hostId))' is not a host id, which is a UUID: give the line of the host's /etc/nvme/hostid",
                        isUsage: true)
                }
                return .init(hostID: id, waitsForSpace: waitForSpace)
            }
        }

        func run() async throws {
            let options = try options
            if let nvme { return try await admit(nvme, options) }
            let (spec, arguments) = try target.split(["holder"])
            guard !ImageAttachment.isNVMeHost(Name(arguments[0])) else {
                throw CommandError(errno: EINVAL, "'\(Text.short(arguments[0]))' is an NVMe host: put --nvme before it")
            }
            try await clientOptions.images(in: spec.place) { images in
                let added = try await AttachmentRegistry(images.store).addAttachment(
                    for: Name(arguments[0]), isReadOnly: readOnly, options: options, to: spec.image)
                clientOptions.output.show(AttachmentRow(added), as: XMLNames("attachment")) { "\($0.number)" }
            }
        }

        private func admit(_ host: String, _ options: ImageAttachment.Options) async throws {
            let spec = try target.split([], orSnapshot: true).spec
            try await clientOptions.rbd { cluster in
                let row = try await HostAdmission(of: host, in: cluster).admit(
                    to: spec, isReadOnly: readOnly, options: options)
                clientOptions.output.show(row, as: XMLNames("attachment")) { $0.nvme?.text ?? "" }
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "Remove an attachment. When this returns, its holder writes nothing more.",
            discussion: "Give the image or snapshot, and the attachment's number or its holder.", aliases: ["remove"])
        @OptionGroup var target: ImageArguments
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let (spec, arguments) = try target.split(["attachment's number or holder"], orSnapshot: true)
            try await clientOptions.rbd { cluster in
                let images = try await cluster.images(in: spec.place)
                let (active, info) = try await images.leading(to: spec.image)
                let snapshot = try spec.snapshot.map { try active.find($0, info).id }
                let number = try Self.resolveAttachmentNumber(
                    arguments[0], among: info.header.listedAttachments.filter { $0.snapshot == snapshot }, of: spec)
                let attachment = info.header.attachments[number]
                if let attachment, snapshot != nil, attachment.snapshot != snapshot {
                    throw CommandError(errno: ENOENT, "'\(spec)' has no attachment \(number): see `rbd attachment ls`")
                }
                let planner = ImagePlanner("rbd attachment rm", active, of: cluster)
                let plan = attachment.map {
                    planner.plan(
                        fencing: Plan.Item("attachment", id: "\(info.id):\(number)", name: $0.holder),
                        name: "'\($0.holder)'", of: info)
                }
                try await planOptions.carryOut(
                    plan ?? Plan(planner.command, targets: [planner.item(info)], losses: []), by: planner,
                    output: clientOptions.output
                ) { try await images.removeAttachment(number, of: spec.image) }
                guard let attachment, attachment.isNVMe, !planOptions.dryRun else { return }
                let disk = try await NVMeDisk(attachment, of: info, in: active, cluster)
                Notice.printMessage("on the host, remove the device with: nvme disconnect --nqn=\(disk.subsystem)")
                // This needs more rights. A record that stays gives no access, and is removed later.
                try? await HostAdmission(of: attachment.holder.text, in: cluster).forget([disk])
            }
        }

        private static func resolveAttachmentNumber(
            _ argument: String, among all: [ImageAttachment], of spec: ImageSpec
        ) throws(CommandError) -> UInt64 {
            let held = all.first { $0.holder == Name(argument) }?.number
            let isListed = all.contains { $0.number == UInt64(argument) }
            if let held, isListed, held != UInt64(argument) {
                throw CommandError(
                    errno: EINVAL,
                    "'\(argument)' is a number, and also the holder of attachment \(held): name the other holder, or give \(held)"
                )
            }
            guard let number = held ?? UInt64(argument) else {
                throw CommandError(
                    errno: ENOENT,
                    "'\(ImageSpec.displayName(argument))' has no attachment of '\(spec)': see `rbd attachment ls`")
            }
            return number
        }
    }

    struct Require: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "require", abstract: "Let only clients with an attachment write, even while there is none.")
        @OptionGroup var target: ImageOptionsGroup
        @Flag(help: "Let every client write again. The image must have no attachments.") var off = false
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let spec = try target.imageSpec
            try await clientOptions.images(in: spec.place) { try await $0.requireAttachments(!off, of: spec.image) }
        }
    }
}

/// An attachment, in the output of commands.
struct AttachmentRow: Report {
    var number: UInt64
    var holder: Name
    var readOnly: Bool
    /// True if `attachment rm` was interrupted, or is still running.
    var removing: Bool
    /// Absent for an attachment of the image itself.
    var snapshot: Name?
    /// Absent if any host with the holder's NQN is admitted.
    var hostId: String?
    /// Absent if writes fail on a full pool.
    var waitForSpace: Bool?
    /// Only for a host that was just admitted.
    var nvme: HostSetup?

    static func all(in header: ImageHeader) -> [AttachmentRow] {
        header.listedAttachments.map { AttachmentRow($0, in: header) }
    }

    init(_ attachment: ImageAttachment, in header: ImageHeader? = nil) {
        snapshot = header?.attachableSnapshot(attachment.snapshot)?.name
        (number, holder) = (attachment.number, attachment.holder)
        (readOnly, removing) = (attachment.isReadOnly, attachment.isBeingRemoved)
        (hostId, waitForSpace) = (attachment.options.hostID?.description, attachment.options.waitsForSpace ? true : nil)
    }

    var access: String {
        let rights =
            snapshot.map { "reads @\(Text.clean($0.text))" }
            ?? (removing ? "being removed" : readOnly ? "read-only" : "read-write")
        return rights + (waitForSpace == true ? ", waits for space" : "") + (hostId.map { ", host id \($0)" } ?? "")
    }
}
