import ArgumentParser
import ClusterMap
import Glibc
import Wire

/// `osd pool set-quota` and `get-quota`: how much a pool may hold.
enum QuotaCommands {
    struct Change: ClusterCommand {
        static let entry = CommandEntry(
            "osd pool set-quota", "Limit the data of a pool. At the limit, writes that need space fail with EDQUOT.",
            .change(set))
        @Argument(help: "The pool's name.") var name: String
        @Argument(help: "max_bytes or max_objects.") var field: String
        @Argument(help: "The limit, bytes with suffix K, M, G or T; 0 for none.") var value: String
        var arguments: [String: String] { ["pool": name, "field": field, "val": value] }
    }

    static func set(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        var pool = try draft.map.existingPool(arguments.name("pool"))
        let field = try arguments.required("field")
        let text = try arguments.required("val")
        let digits = text.prefix { $0.isASCII && $0.isNumber }
        let factor =
            field == "max_objects" ? (digits == text ? 1 : nil) : ByteCount.factor(of: text.dropFirst(digits.count))
        guard let factor, let number = UInt64(digits), !number.multipliedReportingOverflow(by: factor).overflow else {
            throw CommandFailure(EINVAL, "the limit is '\(Text.short(text))': give a whole number, or 0 for none")
        }
        let value = number * factor
        var quota = pool.quota ?? PoolQuota()
        switch field {
        case "max_bytes": quota.bytes = value
        case "max_objects": quota.objects = value
        default:
            throw CommandFailure(EINVAL, "a pool has no quota of '\(Text.short(field))': give max_bytes or max_objects")
        }
        // This takes effect immediately: a pool over its new limit becomes full, and one that is below it can be
        // written again.
        quota.isReached = quota.isReached(by: view.contents(of: pool))
        let next = quota.bytes == 0 && quota.objects == 0 ? nil : quota
        if next != pool.quota {
            pool.quota = next
            draft.set(pool)
        }
        return CommandResult("set-quota \(field) = \(value) for pool \(pool.name)")
    }

    struct Show: ClusterCommand {
        typealias Reply = QuotaReport
        static let entry = CommandEntry(
            "osd pool get-quota", "Show the quota of a pool, and how much it has stored.", .read(get))
        @Argument(help: "The pool's name.") var name: String
        var arguments: [String: String] { ["pool": name] }
    }

    static func get(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        let pool = try view.map.existingPool(arguments.name("pool"))
        let contents = view.contents(of: pool)
        return CommandResult(
            QuotaReport(
                poolName: pool.name, poolId: pool.id.rawValue, quotaMaxObjects: pool.quota?.objects ?? 0,
                currentNumObjects: contents.objects, quotaMaxBytes: pool.quota?.bytes ?? 0,
                currentNumBytes: contents.bytes))
    }
}
