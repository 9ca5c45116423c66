import ArgumentParser
import ClusterMap
import Glibc
import Wire

/// `osd pool set-quota` and `get-quota`: how much a pool may hold.
enum QuotaCommands {
    struct Change: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "osd pool set-quota", "Limit the data of a pool. At the limit, writes that need space fail with EDQUOT.")
        static let needsCounts = true
        @Argument(help: "The pool's name.") var name: Name
        @Argument(help: "max_bytes or max_objects.") var field: String
        @Argument(help: "The limit, bytes with suffix K, M, G or T; 0 for none.") var value: String
        static let wire: WireFields = ["name": "pool", "value": "val"]

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            var pool = try draft.map.existingPool(name)
            let digits = value.prefix { $0.isASCII && $0.isNumber }
            let factor =
                field == "max_objects"
                ? (digits == value ? 1 : nil) : ByteCount.factor(of: value.dropFirst(digits.count))
            guard let factor, let number = UInt64(digits), !number.multipliedReportingOverflow(by: factor).overflow
            else {
                throw CommandFailure(EINVAL, "the limit is '\(Text.short(value))': give a whole number, or 0 for none")
            }
            let limit = number * factor
            var quota = pool.quota ?? PoolQuota()
            switch field {
            case "max_bytes": quota.bytes = limit
            case "max_objects": quota.objects = limit
            default:
                throw CommandFailure(
                    EINVAL, "a pool has no quota of '\(Text.short(field))': give max_bytes or max_objects")
            }
            // This takes effect immediately: a pool over its new limit becomes full, and one that is below it can be
            // written again. While some PGs have not reported, it is not certain that there is space.
            let contents = view.contents(of: pool).withoutKept(in: pool, draft.records)
            quota.isReached = quota.isReached(by: contents) || quota.isReached && !contents.isWhole
            let next = quota.bytes == 0 && quota.objects == 0 ? nil : quota
            if next != pool.quota {
                pool.quota = next
                draft.set(pool)
            }
            return "set-quota \(field) = \(limit) for pool \(pool.name)"
        }
    }

    struct Show: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("osd pool get-quota", "Show the quota of a pool, and how much it has stored.")
        static let needsCounts = true
        @Argument(help: "The pool's name.") var name: Name
        static let wire: WireFields = ["name": "pool"]

        func reply(_ view: ClusterView) throws(CommandFailure) -> QuotaReport {
            let pool = try view.map.existingPool(name)
            let contents = view.contents(of: pool).withoutKept(in: pool, view.records)
            return QuotaReport(
                poolName: pool.name, poolId: pool.id.rawValue, quotaMaxObjects: pool.quota?.objects ?? 0,
                currentNumObjects: contents.objects, quotaMaxBytes: pool.quota?.bytes ?? 0,
                currentNumBytes: contents.bytes)
        }
    }
}
