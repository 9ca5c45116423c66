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

    struct Add: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "osd blocklist add", "Make all OSDs refuse the requests of a client, or of all clients at an address.")
        @Argument(help: "An IP address, or client.HEX as `nacre rados listwatchers` and `nacre rbd status` show it.")
        var client: String
        @Argument(help: "For how many seconds. Default: 3600.") var seconds: NumberArgument<UInt64>?
        /// The address of a client of Ceph, as it was typed.
        var addr: String?
        static let wire: WireFields = ["seconds": "expire"]

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let (entry, address) = try namedEntry(client, addr, view)
            let result = try insert(entry, for: seconds, &draft, view)
            if case .client(let client) = entry, let address { storeAddress(address, of: client, &draft) }
            return result
        }
    }

    struct AddRange: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "osd blocklist range add", "Make all OSDs refuse the requests of all clients in a range of addresses.")
        @Argument(help: "Such as 10.0.9.0/24.") var range: String
        @Argument(help: "For how many seconds. Default: 3600.") var seconds: NumberArgument<UInt64>?
        static let wire: WireFields = ["seconds": "expire"]

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try insert(try BlocklistEntry.parseRange(range), for: seconds, &draft, view)
        }
    }

    private static func insert(
        _ entry: BlocklistEntry, for seconds: NumberArgument<UInt64>?, _ draft: inout MapDraft, _ view: ClusterView
    ) throws(CommandFailure) -> CommandResult {
        let seconds = try seconds?.value(in: 1...longest) ?? defaultSeconds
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
        return "blocklisting \(entry.name) until \(Text.time(end)) (\(seconds) sec) from epoch \(draft.epoch) on"
    }

    /// Stores a blocklisted client's address, unless it can be derived from the client's ID.
    private static func storeAddress(_ address: CephAddress, of client: UInt64, _ draft: inout MapDraft) {
        guard draft.map.supports(.addressBlocklist), draft.map.blocklist.count <= MonitorBounds.blocklistedAddresses,
            address.description != CephInstance.likelyAddress(of: client).description
        else { return }
        draft.setRecord(MonitorRecords.address(ofBlocklisted: client), to: Bytes(address.description))
    }

    struct Remove: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "osd blocklist rm",
            "Remove a client or an address from the list. A client that has noticed its entry must be restarted.",
            script: CephFormat(.allOfCeph))
        @Argument(help: "An IP address, or client.HEX.") var client: String
        var addr: String?
        var caller = Caller()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try removeEntry(try namedEntry(client, addr, view).entry, &draft, caller)
        }
    }

    struct RemoveRange: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "osd blocklist range rm", "Remove a range of addresses from the list.", script: CephFormat(.allOfCeph))
        @Argument(help: "The range as it was added.") var range: String
        var caller = Caller()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try removeEntry(try BlocklistEntry.parseRange(range), &draft, caller)
        }
    }

    private static func removeEntry(
        _ entry: BlocklistEntry, _ draft: inout MapDraft, _ caller: Caller
    ) throws(CommandFailure) -> CommandResult {
        guard entry.isIn(draft.map) else {
            if caller.isOfCeph { return "\(entry.name) isn't blocklisted" }
            throw CommandFailure(ENOENT, "\(entry.name) isn't blocklisted")
        }
        draft.setExpiry(of: entry, to: 0)
        return "un-blocklisting \(entry.name)"
    }

    struct Clear: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("osd blocklist clear", "Remove all entries from the list.")

        func apply(to draft: inout MapDraft, _ view: ClusterView) -> CommandResult {
            let all = BlocklistEntry.all(in: draft.map)
            for (entry, _) in all { draft.setExpiry(of: entry, to: 0) }
            return "removed \(all.count) blocklist entries"
        }
    }

    struct List: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "osd blocklist ls", "Show which clients are refused, and until when.",
            script: CephFormat(.allOfCeph, listForScripts))
        func text(_ entries: [BlocklistReport]) -> String {
            entries.map { "\($0.addr) \($0.until)\n" }.joined() + "listed \(entries.count) entries"
        }

        func reply(_ view: ClusterView) -> [BlocklistReport] {
            let all = BlocklistEntry.all(in: view.map)
            return all.map { BlocklistReport(addr: $0.entry.name, until: Text.time($0.end)) }
        }
    }

    /// Ceph's format. Ceph prints the ranges as a second list, which is not valid JSON. Here they follow in the first
    /// list.
    static func listForScripts(_ view: ClusterView, _: Caller) -> CephReport {
        var (fields, text) = ([JSONFields](), "")
        for (entry, end) in BlocklistEntry.all(in: view.map) {
            let name = entry.isRange ? "range" : "addr", until = CephFields.time(end)
            fields.append([name: entry.address(view.records), "until": until] as JSONFields)
            text += "\(entry.markedAddress(view.records)) \(until)\n"
        }
        return CephReport(fields, text: text, note: "listed \(fields.count) entries")
    }

    /// The entry for an address, or for `client.` and a hexadecimal number. For a Ceph client, also returns its address,
    /// which may be given separately.
    private static func namedEntry(
        _ text: String, _ address: String?, _ view: ClusterView
    ) throws(CommandFailure) -> (entry: BlocklistEntry, address: CephAddress?) {
        let typed = address ?? text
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
