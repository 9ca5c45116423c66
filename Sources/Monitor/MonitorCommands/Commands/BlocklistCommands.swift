import ArgumentParser
import CephWire
import ClusterMap
import Glibc
import Wire

/// `osd blocklist …`: client instances, and addresses of clients, whose requests every OSD refuses.
enum BlocklistCommands {
    /// For how many seconds a client is blocklisted by default, and at most.
    static let defaultSeconds: UInt64 = 3600
    static let longest: UInt64 = 10 * 366 * 86400

    struct Add: ClusterCommand {
        static let entry = CommandEntry(
            "osd blocklist add", "Make all OSDs refuse the requests of a client, or of all clients at an address.",
            .change(add))
        @Argument(help: "An IP address, or client.HEX as `nacre rados listwatchers` and `nacre rbd status` show it.")
        var client: String
        @Argument(help: "For how many seconds. Default: 3600.") var seconds: UInt64?
        var arguments: [String: String] {
            var arguments = ["client": client]
            arguments["expire"] = seconds.map(String.init)
            return arguments
        }
    }

    static func add(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        let (entry, address) = try entryFromArguments(arguments, view)
        let result = try insert(entry, &draft, view, arguments)
        if case .client(let client) = entry, let address { storeAddress(address, of: client, &draft) }
        return result
    }

    struct AddRange: ClusterCommand {
        static let entry = CommandEntry(
            "osd blocklist range add", "Make all OSDs refuse the requests of all clients in a range of addresses.",
            .change(addRange))
        @Argument(help: "Such as 10.0.9.0/24.") var range: String
        @Argument(help: "For how many seconds. Default: 3600.") var seconds: UInt64?
        var arguments: [String: String] {
            var arguments = ["range": range]
            arguments["expire"] = seconds.map(String.init)
            return arguments
        }
    }

    static func addRange(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        try insert(try BlocklistEntry.parseRange(try arguments.required("range")), &draft, view, arguments)
    }

    private static func insert(
        _ entry: BlocklistEntry, _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        let seconds = try arguments.number("expire", in: 1...longest) ?? defaultSeconds
        var (count, limit) = (draft.map.blocklist.count, MapLimits.blocklist)
        if case .addresses = entry {
            try draft.require(.addressBlocklist)
            (count, limit) = (draft.map.blockedAddresses.count, MapLimits.blockedAddresses)
        }
        guard count < limit || entry.isIn(draft.map) else {
            throw CommandFailure(
                ENOSPC, "the blocklist is at its limit of \(limit) entries: remove some with `osd blocklist rm`")
        }
        let end = view.clocks.upperBound + seconds
        draft.setExpiry(of: entry, to: end)
        return CommandResult(
            "blocklisting \(entry.name) until \(Text.time(end)) (\(seconds) sec) from epoch \(draft.epoch) on")
    }

    /// Stores a blocklisted client's address, unless it can be derived from the client's ID.
    private static func storeAddress(_ address: CephAddress, of client: UInt64, _ draft: inout MapDraft) {
        guard draft.map.supports(.addressBlocklist), draft.map.blocklist.count <= MonitorBounds.blocklistedAddresses,
            address.description != CephInstance.likelyAddress(of: client).description
        else { return }
        draft.setRecord(MonitorRecords.address(ofBlocklisted: client), to: Bytes(address.description))
    }

    struct Remove: ClusterCommand {
        static let entry = CommandEntry(
            "osd blocklist rm",
            "Remove a client or an address from the list. A client that has noticed its entry must be restarted.",
            script: CephFormat(.allOfCeph), .change(remove))
        @Argument(help: "An IP address, or client.HEX.") var client: String
        var arguments: [String: String] { ["client": client] }
    }

    static func remove(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        try removeEntry(try entryFromArguments(arguments, view).entry, &draft, arguments)
    }

    struct RemoveRange: ClusterCommand {
        static let entry = CommandEntry(
            "osd blocklist range rm", "Remove a range of addresses from the list.", script: CephFormat(.allOfCeph),
            .change(removeRange))
        @Argument(help: "The range as it was added.") var range: String
        var arguments: [String: String] { ["range": range] }
    }

    static func removeRange(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        try removeEntry(try BlocklistEntry.parseRange(try arguments.required("range")), &draft, arguments)
    }

    private static func removeEntry(
        _ entry: BlocklistEntry, _ draft: inout MapDraft, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        guard entry.isIn(draft.map) else {
            if arguments.isOfCeph { return CommandResult("\(entry.name) isn't blocklisted") }
            throw CommandFailure(ENOENT, "\(entry.name) isn't blocklisted")
        }
        draft.setExpiry(of: entry, to: 0)
        return CommandResult("un-blocklisting \(entry.name)")
    }

    struct Clear: ClusterCommand {
        static let entry = CommandEntry("osd blocklist clear", "Remove all entries from the list.", .change(clear))
    }

    static func clear(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        let all = BlocklistEntry.all(in: draft.map)
        for (entry, _) in all { draft.setExpiry(of: entry, to: 0) }
        return CommandResult("removed \(all.count) blocklist entries")
    }

    struct List: ClusterCommand {
        typealias Reply = [BlocklistReport]
        static let entry = CommandEntry(
            "osd blocklist ls", "Show which clients are refused, and until when.",
            script: CephFormat(.allOfCeph, listForScripts),
            .read(list))
        func text(_ entries: [BlocklistReport]) -> String {
            entries.map { "\($0.addr) \($0.until)\n" }.joined() + "listed \(entries.count) entries"
        }
    }

    static func list(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        let all = BlocklistEntry.all(in: view.map)
        return CommandResult(all.map { BlocklistReport(addr: $0.entry.name, until: Text.time($0.end)) })
    }

    /// Ceph's format. Ceph prints the ranges as a second list, which is not valid JSON. Here they follow in the first
    /// list.
    static func listForScripts(
        _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        var (fields, text) = ([JSONFields](), "")
        for (entry, end) in BlocklistEntry.all(in: view.map) {
            let name = entry.isRange ? "range" : "addr", until = CephFields.time(end)
            fields.append([name: entry.address(view.records), "until": until] as JSONFields)
            text += "\(entry.markedAddress(view.records)) \(until)\n"
        }
        return CommandResult(CephReport(fields, text: text, note: "listed \(fields.count) entries"))
    }

    /// The entry in the argument `client`: an address, or `client.` and a hexadecimal number. For a Ceph client, also
    /// returns its address, which may be in the argument `addr`.
    private static func entryFromArguments(
        _ arguments: CommandArguments, _ view: ClusterView
    ) throws(CommandFailure) -> (entry: BlocklistEntry, address: CephAddress?) {
        let text = try arguments.required("client"), typed = arguments.optional("addr") ?? text
        let entry = try parse(text, view)
        // Both arguments must name the same entry, because capabilities may restrict either one.
        if typed != text, try BlocklistEntry.parseAddress(typed) != entry {
            throw CommandFailure(EINVAL, "'\(Text.short(typed))' is not the address of \(entry.name): give one of them")
        }
        return (entry, CephAddress(typed: typed))
    }

    private static func parse(_ text: String, _ view: ClusterView) throws(CommandFailure) -> BlocklistEntry {
        if let entry = try BlocklistEntry.parseAddress(text) {
            if case .addresses = entry { return entry }
            if view.records.admitsCephClients { return entry }
        }
        let digits = text.hasPrefix("client.") ? text.dropFirst(7) : text[...]
        guard let client = UInt64(digits, radix: 16), client != 0 else {
            throw CommandFailure(
                EINVAL,
                "'\(Text.short(text))' is not a client: give an IP address, or client.HEX as `nacre rados "
                    + "listwatchers` shows it")
        }
        return .client(client)
    }
}
