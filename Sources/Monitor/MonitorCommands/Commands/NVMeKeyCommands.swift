import ArgumentParser
import Authentication
import Glibc
import Wire

/// `nvme key …`: the pre-shared TLS keys of NVMe hosts. No message contains a key, because messages are logged.
enum NVMeKeyCommands {
    private static let hostHelp = "The host's NQN."
    private static let confirmation = "yes-i-really-mean-it"

    static func fetch(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        CommandResult(keys(of: try arguments.required("host"), in: view.records))
    }

    struct Create: ClusterCommand {
        static let entry = CommandEntry(
            "nvme key create", "Give a host a key. It is refused without TLS from then on.", .change(create))
        @Argument(help: ArgumentHelp(hostHelp)) var host: String
        @Flag(help: "Also if the host has disks, which it loses until it connects again.") var yesIReallyMeanIt = false
        var arguments: [String: String] { ["host": host].adding(confirmation, if: yesIReallyMeanIt) }
    }

    static func create(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        let host = try draft.nvmeHost(arguments)
        guard host.numKeys == 0 else { return CommandResult("\(host.nqn) has a key already") }
        try draft.requireRoom(for: host)
        guard host.disks.isEmpty || arguments.flag(confirmation) else {
            throw CommandFailure(
                EPERM, "\(host.nqn) has disks, and would lose its connections: disconnect it, and add --\(confirmation)"
            )
        }
        try store([makeKey(view)], of: host, in: &draft)
        return CommandResult("created a key for \(host.nqn)")
    }

    struct Rotate: ClusterCommand {
        static let entry = CommandEntry(
            "nvme key rotate", "Give a host a new key. The old one stays valid until it is retired.", .change(rotate))
        @Argument(help: ArgumentHelp(hostHelp)) var host: String
        var arguments: [String: String] { ["host": host] }
    }

    static func rotate(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        let (host, keys) = try existingKeys(draft, arguments)
        let advice = "run the output of `nacre nvme setup \(host.nqn)` there, then `nacre nvme key retire \(host.nqn)`"
        guard keys.count == 1 else { throw CommandFailure(EBUSY, "the host has a new key already: \(advice)") }
        try store([makeKey(view)] + keys, of: host, in: &draft)
        return CommandResult("the host has a new key: \(advice)")
    }

    struct Retire: ClusterCommand {
        static let entry = CommandEntry(
            "nvme key retire", "Delete the old key of a host, and end the connections that use it.", .change(retire))
        @Argument(help: ArgumentHelp(hostHelp)) var host: String
        var arguments: [String: String] { ["host": host] }
    }

    static func retire(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        let (host, keys) = try existingKeys(draft, arguments)
        guard keys.count > 1 else { return CommandResult("\(host.nqn) has no old key; its only key stays valid") }
        try store([keys[0]], of: host, in: &draft)
        return CommandResult("deleted the old key of \(host.nqn)")
    }

    struct Remove: ClusterCommand {
        static let entry = CommandEntry(
            "nvme key rm", "Delete all keys of a host. It then needs no TLS, where gateways allow that.",
            aliases: ["remove"], .change(remove))
        @Argument(help: ArgumentHelp(hostHelp)) var host: String
        @Flag(help: "Also if the host has disks.") var yesIReallyMeanIt = false
        var arguments: [String: String] { ["host": host].adding(confirmation, if: yesIReallyMeanIt) }
    }

    static func remove(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        let (host, _) = try existingKeys(draft, arguments)
        guard host.disks.isEmpty || arguments.flag(confirmation) else {
            throw CommandFailure(
                EPERM,
                "\(host.nqn) has disks, which no key would protect any more: remove its attachments, or add --\(confirmation)"
            )
        }
        try store([], of: host, in: &draft)
        return CommandResult("deleted the keys of \(host.nqn)")
    }

    private static func makeKey(_ view: ClusterView) -> String { Base64.encode(view.unguessable(32)) }

    private static func recordKey(_ host: String) -> Bytes { Bytes("nvme-keys/\(host)") }

    private static func keys(of host: String, in records: MonitorRecords) -> [String] {
        records[recordKey(host)].flatMap { try? [String](json: $0) } ?? []
    }

    private static func existingKeys(_ draft: MapDraft, _ arguments: CommandArguments) throws(CommandFailure) -> (
        NVMeHost, [String]
    ) {
        let host = try draft.nvmeHost(arguments), keys = keys(of: host.nqn, in: draft.records)
        guard !keys.isEmpty else { throw CommandFailure(ENOENT, "\(host.nqn) has no key: see `nacre nvme ls`") }
        return (host, keys)
    }

    private static func store(_ keys: [String], of host: NVMeHost, in draft: inout MapDraft) throws(CommandFailure) {
        var host = host
        host.numKeys = keys.count
        draft.set(host)
        try draft.requireRoomForRecord(for: recordKey(host.nqn), keys.first)
        draft.setRecord(recordKey(host.nqn), to: keys.isEmpty ? nil : keys.json())
    }
}
