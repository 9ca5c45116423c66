import FileFormat
import Reports
import Wire

/// Clients enforce a quota only within one snap realm, and each subvolume is its own realm. So the server turns a
/// group's quota into a quota for each member: the group's quota minus the usage of the other members.
extension FileTree {
    package func groupQuotas() throws -> [GroupQuota] {
        try store.rows(from: RowKey.groupQuotas, prefix: RowKey.groupQuotas, limit: .max).map {
            try GroupQuota(json: $0.value)
        }
    }

    package func quota(ofGroup group: Name) throws -> GroupQuota? {
        try store.value(of: RowKey.groupQuota(group)).map(GroupQuota.init(json:))
    }

    package func setQuota(ofGroup group: Name, to new: GroupQuota?) throws {
        if try quota(ofGroup: group) != new { try store.set(RowKey.groupQuota(group), to: new?.json()) }
    }

    /// Stores the copies that rank 0 has sent.
    package func replaceGroupQuotas(with quotas: [GroupQuota]) throws {
        for group in Set(try groupQuotas().map(\.group)).subtracting(quotas.map(\.group)) {
            try setQuota(ofGroup: group, to: nil)
        }
        for quota in quotas { try setQuota(ofGroup: quota.group, to: quota) }
    }

    private func members(of group: Name) -> [UInt32] {
        subvolumes.values.filter { $0.group == group && !$0.isRemoved }.map(\.id)
    }

    /// The bytes that a group uses on this rank.
    package func localUsage(ofGroup group: Name) throws -> UInt64 {
        try members(of: group).reduce(0) { $0 &+ (try usage(of: $1).bytes) }
    }

    /// The usage by rank, with the current value for this rank. Rank 0 leaves out the ranks that have no member any
    /// more.
    package func currentUsage(of quota: GroupQuota) throws -> [Int: UInt64] {
        let ranks = Set(assignments.values.filter { $0.group == quota.group }.map(\.rank))
        var usage = quota.usage.filter { store.rank > 0 || ranks.contains($0.key) }
        usage[store.rank] = try localUsage(ofGroup: quota.group)
        return usage
    }

    package func totalUsage(of quota: GroupQuota) throws -> UInt64 { try currentUsage(of: quota).values.reduce(0, &+) }

    /// Recomputes the limit of each member, and adds the members with a new limit to `changedQuotas`.
    package func updateGroupLimits() {
        var limits: [UInt32: UInt64] = [:]
        do {
            for quota in try groupQuotas() {
                let total = try totalUsage(of: quota)
                for id in members(of: quota.group) {
                    // A limit of 0 would mean none.
                    limits[id] = max(1, quota.bytes - min(quota.bytes, total &- (try usage(of: id).bytes)))
                }
            }
        } catch {
            return reportDamage("the quota of a subvolume group cannot be read")
        }
        changedQuotas.formUnion(Set(limits.keys).union(groupLimits.keys).filter { limits[$0] != groupLimits[$0] })
        groupLimits = limits
    }

    /// A copy of the record with the quota that clients must enforce. Do not store it.
    package func withEffectiveQuota(_ subvolume: Subvolume) -> Subvolume {
        guard let limit = groupLimits[subvolume.id] else { return subvolume }
        var limited = subvolume
        limited.quotaBytes = subvolume.quotaBytes == 0 ? limit : min(subvolume.quotaBytes, limit)
        return limited
    }
}
