import CSIVolumes
import RBD
import Tasks

/// Does for pods what an administrator would otherwise do. It moves them away from lost nodes, and ends those that a
/// full pool keeps from stopping. It also records the claims of volumes.
///
/// Each pass reads the present objects, so it completes what an interrupted one has begun.
package struct Supervisor {
    private static let passInterval = Duration.seconds(2)
    private static let spaceInterval = Duration.seconds(15)
    private static let claimInterval = Duration.seconds(60)
    /// Kubernetes keeps an event for an hour.
    private static let eventInterval = Duration.seconds(1800)
    /// How long after its grace period a pod may still use the reserve to end.
    private static let stopTimeout = Duration.seconds(30)
    private static let concurrentFences = 16

    private let api: any KubernetesAPI
    private let volumes: any SupervisedVolumes
    private let failoverDelay: Duration?
    private let log: @Sendable (String) -> Void
    private var unreachable = Durations()
    private var terminating = Durations()
    private var warnings: [VolumeID: Duration] = [:]
    private var recorded: Set<Workloads.Volume> = []
    private var nextRuns: [String: Duration] = [:]
    private var failures: [String: String] = [:]

    /// Without `failoverDelay`, the pods of lost nodes stay.
    package init(
        api: any KubernetesAPI, volumes: any SupervisedVolumes, failoverDelay: Duration?,
        log: @escaping @Sendable (String) -> Void
    ) {
        (self.api, self.volumes, self.failoverDelay, self.log) = (api, volumes, failoverDelay, log)
    }

    /// Works until the task is cancelled.
    package mutating func run() async {
        let start = ContinuousClock.now
        repeat { await pass(now: .now - start) } while (try? await Task.sleep(for: Self.passInterval)) != nil
    }

    package mutating func pass(now: Duration) async {
        await perform("failover", every: .zero, now: now) { try await $0.failOver(now: now) }
        await perform("the check for full pools", every: Self.spaceInterval, now: now) {
            try await $0.checkSpace(now: now)
        }
        await perform("recording claims", every: Self.claimInterval, now: now) { try await $0.recordClaims() }
    }

    /// Logs a failure once, however long it lasts.
    private mutating func perform(
        _ work: String, every interval: Duration, now: Duration, _ body: (inout Self) async throws -> Void
    ) async {
        guard now >= nextRuns[work] ?? now else { return }
        nextRuns[work] = now + interval
        do {
            try await body(&self)
            failures[work] = nil
        } catch {
            if failures.updateValue("\(error)", forKey: work) != "\(error)" {
                log("\(work) will be tried again: \(error)")
            }
        }
    }

    // MARK: Lost nodes

    private mutating func failOver(now: Duration) async throws {
        guard let failoverDelay else { return }
        // Time without an answer does not count: the nodes may not have reached the API server either.
        var durations = unreachable
        unreachable = Durations()
        let nodes = try await api.nodes()
        let silent = nodes.filter { !$0.value }.keys.sorted()
        // The fault is then more likely in the control plane or its network.
        durations.observe(silent.count * 2 > nodes.count ? [] : silent, now: now)
        unreachable = durations
        var failure: (any Error)?
        for node in silent where unreachable.has(node, lasted: failoverDelay, now: now) {
            // A node can stay lost for weeks.
            guard now >= nextRuns["node \(node)"] ?? now else { continue }
            do {
                try await evacuate(node)
                nextRuns["node \(node)"] = now + Self.spaceInterval
            } catch { failure = error }
        }
        if let failure { throw failure }
    }

    private func evacuate(_ node: String) async throws {
        let workloads = try await api.workloads(on: node)
        let plan = FailoverPlan(for: node, in: workloads)
        let errors = await plan.attachments.concurrentMap(width: Self.concurrentFences) { [volumes] attachment in
            do { try await volumes.fence(attachment.volume.id, on: node) } catch { return error as (any Error)? }
            return nil
        }
        let unfenced = zip(plan.attachments, errors).filter { $1 != nil }.map(\.0)
        let waiting = Set(unfenced.flatMap(workloads.users))
        for pod in plan.pods where !waiting.contains(pod) {
            try await api.delete(pod)
            log("pod \(pod.namespace)/\(pod.name) was deleted, because node \(node) is unreachable")
        }
        for attachment in plan.attachments
        where !unfenced.contains(attachment) && waiting.isDisjoint(with: workloads.users(of: attachment)) {
            try await release(attachment, reason: "NodeLost", "node \(node) is unreachable, so it has lost the volume")
        }
        if let error = errors.compactMap(\.self).first { throw error }
    }

    /// Deletes the object of a fenced volume, so that Kubernetes attaches it again where it is needed.
    private func release(_ attachment: Workloads.Attachment, reason: String, _ message: String) async throws {
        try await api.delete(attachment)
        log("claim \(attachment.volume.claim): \(message)")
        try? await api.warn(about: attachment.volume, reason: reason, message)
    }

    // MARK: Full pools

    private mutating func checkSpace(now: Duration) async throws {
        guard try await volumes.hasFullPools() else { return (terminating, warnings) = (Durations(), [:]) }
        let (workloads, nodes) = (try await api.workloads(on: nil), try await api.nodes())
        let full = try await volumes.fullPools(of: workloads.attachments.map(\.volume.id))
        let stopping = workloads.pods.filter { $0.graceSeconds != nil }
        terminating.observe(stopping.map(\.uid), now: now)
        func isOverdue(_ pod: Workloads.Pod) -> Bool {
            terminating.has(pod.uid, lasted: .seconds(pod.graceSeconds ?? 0) + Self.stopTimeout, now: now)
        }
        let nodesWithStoppingPods = Set(stopping.map(\.node))
        for attachment in workloads.attachments {
            let volume = attachment.volume
            guard let pool = full[volume.id] else { continue }
            if warnings[volume.id].map({ now - $0 >= Self.eventInterval }) ?? true {
                // A namespace that is being deleted takes no events.
                try? await api.warn(about: volume, reason: "PoolFull", "writes wait, because \(pool.reason)")
                warnings[volume.id] = now
            }
            guard nodes[attachment.node] == true, nodesWithStoppingPods.contains(attachment.node) else { continue }
            let users = workloads.users(of: attachment)
            guard !users.isEmpty, users.allSatisfy(isOverdue) else { continue }
            try await volumes.fence(volume.id, on: attachment.node)
            try await release(
                attachment, reason: "Fenced",
                "its pods could not stop on a full pool, so their writes have failed; what they had synced is kept")
        }
    }

    // MARK: Claims

    private mutating func recordClaims() async throws {
        let all = try await api.volumes()
        recorded.formIntersection(all)
        var failure: (any Error)?
        for volume in all where !recorded.contains(volume) {
            do {
                try await volumes.record(volume.claim, of: volume.id)
                recorded.insert(volume)
            } catch { failure = error }
        }
        if let failure { throw failure }
    }
}
