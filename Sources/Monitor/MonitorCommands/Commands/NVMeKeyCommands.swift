import ArgumentParser
import Authentication
import Glibc
import Wire

/// `nvme key …`: the pre-shared TLS keys of NVMe hosts. No message contains a key, because messages are logged.
enum NVMeKeyCommands {
    private static let hostHelp = "The host's NQN."
    private static let confirmation = "yes-i-really-mean-it"

    struct Fetch: ReportHandler {
        var host: String

        func reply(_ view: ClusterView) -> [String] { keys(of: host, in: view.records) }
    }

    struct Create: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("nvme key create", "Give a host a key. It is refused without TLS from then on.")
        @Argument(help: ArgumentHelp(hostHelp)) var host: String
        @Flag(help: "Also if the host has disks, which it loses until it connects again.") var yesIReallyMeanIt = false

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let host = try draft.nvmeHost(host)
            guard host.numKeys == 0 else { return "\(host.nqn) has a key already" }
            try draft.requireRoom(for: host)
            guard host.disks.isEmpty || yesIReallyMeanIt else {
                throw CommandFailure(
                    EPERM,
                    "\(host.nqn) has disks, and would lose its connections: disconnect it, and add --\(confirmation)"
                )
            }
            try store([makeKey(view)], of: host, in: &draft)
            return "created a key for \(host.nqn)"
        }
    }

    struct Rotate: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "nvme key rotate", "Give a host a new key. The old one stays valid until it is retired.")
        @Argument(help: ArgumentHelp(hostHelp)) var host: String

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let (host, keys) = try existingKeys(of: host, draft)
            let advice =
                "run the output of `nacre nvme setup \(host.nqn)` there, then `nacre nvme key retire \(host.nqn)`"
            guard keys.count == 1 else { throw CommandFailure(EBUSY, "the host has a new key already: \(advice)") }
            try store([makeKey(view)] + keys, of: host, in: &draft)
            return "the host has a new key: \(advice)"
        }
    }

    struct Retire: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "nvme key retire", "Delete the old key of a host, and end the connections that use it.")
        @Argument(help: ArgumentHelp(hostHelp)) var host: String

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let (host, keys) = try existingKeys(of: host, draft)
            guard keys.count > 1 else { return "\(host.nqn) has no old key; its only key stays valid" }
            try store([keys[0]], of: host, in: &draft)
            return "deleted the old key of \(host.nqn)"
        }
    }

    struct Remove: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "nvme key rm", "Delete all keys of a host. It then needs no TLS, where gateways allow that.",
            aliases: ["remove"])
        @Argument(help: ArgumentHelp(hostHelp)) var host: String
        @Flag(help: "Also if the host has disks.") var yesIReallyMeanIt = false

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let (host, _) = try existingKeys(of: host, draft)
            guard host.disks.isEmpty || yesIReallyMeanIt else {
                throw CommandFailure(
                    EPERM,
                    "\(host.nqn) has disks, which no key would protect any more: remove its attachments, or add --\(confirmation)"
                )
            }
            try store([], of: host, in: &draft)
            return "deleted the keys of \(host.nqn)"
        }
    }

    private static func makeKey(_ view: ClusterView) -> String { Base64.encode(view.unguessable(32)) }

    private static func recordKey(_ host: String) -> Bytes { Bytes("nvme-keys/\(host)") }

    private static func keys(of host: String, in records: MonitorRecords) -> [String] {
        records[recordKey(host)].flatMap { try? [String](json: $0) } ?? []
    }

    private static func existingKeys(of name: String, _ draft: MapDraft) throws(CommandFailure) -> (
        NVMeHost, [String]
    ) {
        let host = try draft.nvmeHost(name), keys = keys(of: host.nqn, in: draft.records)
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
