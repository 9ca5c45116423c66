/// Pods that leave a lost node together, once their volumes are fenced.
struct FailoverPlan: Sendable {
    var pods: [Workloads.Pod]
    /// No remaining pod uses these.
    var attachments: [Workloads.Attachment]

    /// The plans have no pod and no volume in common. One without pods completes an interrupted failover.
    static func all(for node: String, in workloads: Workloads) -> [FailoverPlan] {
        var pods = workloads.pods.filter { $0.node == node && workloads.mayMove($0) }
        let local = workloads.attachments.filter { $0.node == node }
        func isFree(_ attachment: Workloads.Attachment) -> Bool {
            workloads.users(of: attachment).allSatisfy(pods.contains)
        }
        // A pod that keeps a shared volume could write beside its replacement.
        while let held = local.first(where: { attachment in
            attachment.volume.claim.accessModes.contains("ReadWriteMany") && !isFree(attachment)
                && workloads.users(of: attachment).contains(where: pods.contains)
        }) {
            pods.removeAll(where: workloads.users(of: held).contains)
        }
        var plans = pods.map { FailoverPlan(pods: [$0], attachments: []) }
        for attachment in local where isFree(attachment) {
            let users = workloads.users(of: attachment)
            let joined = plans.filter { $0.pods.contains(where: users.contains) }
            plans.removeAll { $0.pods.contains(where: users.contains) }
            plans.append(
                FailoverPlan(pods: joined.flatMap(\.pods), attachments: joined.flatMap(\.attachments) + [attachment]))
        }
        return plans
    }
}
