import FileFormat
import Reports
import Wire

/// Clients enforce a quota only within one snap realm, and each subvolume is its own realm. So the server turns a
/// group's quota into a quota for each member: the group's quota minus the usage of the other members.
extension FileTree {
    struct GroupLimit: Equatable {
        var bytes: UInt64
        /// The quota from which the limit was computed.
        var groupQuota: UInt64
    }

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

    /// The bytes that each member of these groups uses on this rank, by group and subvolume id.
    private func memberUsage(ofGroups groups: Set<Name>) throws -> [Name: [UInt32: UInt64]] {
        guard !groups.isEmpty else { return [:] }
        var members: [Name: [UInt32: UInt64]] = [:]
        for subvolume in subvolumes.values where !subvolume.isRemoved && groups.contains(subvolume.group) {
            members[subvolume.group, default: [:]][subvolume.id] = try usage(of: subvolume.id).bytes
        }
        return members
    }

    /// The bytes that a group uses on this rank.
    package func localUsage(ofGroup group: Name) throws -> UInt64 {
        try memberUsage(ofGroups: [group])[group]?.values.reduce(0, &+) ?? 0
    }

    /// Returns the quotas, updated with this rank's current usage. Rank 0 also drops the usage of ranks that no longer
    /// own a subvolume of the group.
    package func withCurrentUsage(_ quotas: [GroupQuota]) throws -> [GroupQuota] {
        withCurrentUsage(quotas, members: try memberUsage(ofGroups: Set(quotas.map(\.group))))
    }

    private func withCurrentUsage(_ quotas: [GroupQuota], members: [Name: [UInt32: UInt64]]) -> [GroupQuota] {
        guard !quotas.isEmpty else { return [] }
        var ranks: [Name: Set<Int>] = [:]
        for assignment in assignments.values { ranks[assignment.group, default: []].insert(assignment.rank) }
        return quotas.map { stored in
            var quota = stored
            quota.usage = stored.usage.filter { store.rank > 0 || ranks[stored.group]?.contains($0.key) == true }
            quota.usage[store.rank] = members[stored.group]?.values.reduce(0, &+) ?? 0
            return quota
        }
    }

    package func totalUsage(of quota: GroupQuota) throws -> UInt64 {
        try withCurrentUsage([quota])[0].usage.values.reduce(0, &+)
    }

    /// Recomputes the limit of each member, and adds the members with a new limit to `changedQuotas`.
    ///
    /// A new limit costs a message to each client, and a row on rank 0 if the member is on another rank. So a limit
    /// stays until the quota changes, or until it is off by more than 1/16 of the group's free space.
    package func updateGroupLimits() {
        var limits: [UInt32: GroupLimit] = [:]
        do {
            let quotas = try groupQuotas(), members = try memberUsage(ofGroups: Set(quotas.map(\.group)))
            for quota in withCurrentUsage(quotas, members: members) {
                let total = quota.usage.values.reduce(0, &+), tolerance = (quota.bytes - min(quota.bytes, total)) / 16
                for (id, used) in members[quota.group] ?? [:] {
                    // Use at least 1 byte, because 0 means unlimited.
                    let bytes = max(1, quota.bytes - min(quota.bytes, total &- used))
                    if let old = groupLimits[id], old.groupQuota == quota.bytes,
                        max(old.bytes, bytes) - min(old.bytes, bytes) <= tolerance
                    {
                        limits[id] = old
                    } else {
                        limits[id] = GroupLimit(bytes: bytes, groupQuota: quota.bytes)
                    }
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
        guard let limit = groupLimits[subvolume.id]?.bytes else { return subvolume }
        var limited = subvolume
        limited.quotaBytes = subvolume.quotaBytes == 0 ? limit : min(subvolume.quotaBytes, limit)
        return limited
    }
}
