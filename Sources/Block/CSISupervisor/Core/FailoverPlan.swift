/// What moves away from a lost node.
package struct FailoverPlan: Hashable, Sendable {
    /// Each may be deleted once its volumes among `attachments` are fenced.
    package let pods: [Workloads.Pod]
    /// No remaining pod uses these. That includes those of an interrupted failover.
    package let attachments: [Workloads.Attachment]

    package init(for node: String, in workloads: Workloads) {
        var pods = workloads.pods.filter { pod in
            pod.node == node && pod.isMovable && !pod.hasOtherStorage && !pod.claims.isEmpty
                && !workloads.volumes(of: pod).contains(nil)
        }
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
        attachments = local.filter(isFree)
        self.pods = pods
    }
}
