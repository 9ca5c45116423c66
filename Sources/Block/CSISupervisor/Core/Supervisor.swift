import Tasks

/// Does for pods what an administrator would otherwise do. Its duties run side by side, so a pool that does not answer
/// delays only its own volumes.
package struct Supervisor: Sendable {
    let api: any KubernetesAPI
    let volumes: any SupervisedVolumes
    let log: @Sendable (String) -> Void

    package init(api: any KubernetesAPI, volumes: any SupervisedVolumes, log: @escaping @Sendable (String) -> Void) {
        (self.api, self.volumes, self.log) = (api, volumes, log)
    }

    /// Works until the task is cancelled. Without `failoverDelay`, the pods of lost nodes stay.
    package func run(failoverDelay: Duration?) async {
        let failover = failoverDelay.map { [Failover(self, delay: $0)] } ?? []
        let duties: [any SupervisorDuty] = failover + [FenceCompletion(self), FullPoolWatch(self), ClaimRecorder(self)]
        await withDiscardingTaskGroup { tasks in
            for duty in duties { tasks.addTask { await perform(duty) } }
        }
    }

    /// Logs a failure once, however long it lasts.
    private func perform(_ duty: some SupervisorDuty) async {
        let start = ContinuousClock.now
        var duty = duty
        var lastFailure: String?
        repeat {
            do {
                try await duty.pass(now: .now - start)
                lastFailure = nil
            } catch {
                if lastFailure != "\(error)" { log("\(duty.name) will be tried again: \(error)") }
                lastFailure = "\(error)"
            }
        } while (try? await Task.sleep(for: duty.interval)) != nil
    }

    /// Marks the attachment first: Kubernetes would not notice that a volume is fenced. See `FenceCompletion`.
    func fence(_ attachment: Workloads.Attachment) async throws {
        if !attachment.isMarked { try await api.mark(attachment) }
        try await volumes.fence(attachment.volume.id, on: attachment.node)
    }

    /// Deletes the object of a fenced volume, so that Kubernetes attaches it again where it is needed.
    func release(_ attachment: Workloads.Attachment, reason: String, _ message: String) async throws {
        try await api.delete(attachment)
        log("claim \(attachment.volume.claim): \(message)")
        try? await api.warn(about: attachment.volume, reason: reason, message)
    }
}

/// Work that is repeated. Each pass reads the present objects.
package protocol SupervisorDuty: Sendable {
    var name: String { get }
    var interval: Duration { get }
    mutating func pass(now: Duration) async throws
}

/// Runs `body` for all items at once, and throws the first failure when all have ended.
func forEach<Item: Sendable>(_ items: [Item], _ body: @escaping @Sendable (Item) async throws -> Void) async throws {
    let failures = await items.concurrentMap(width: 32) { item -> (any Error)? in
        do { try await body(item) } catch { return error }
        return nil
    }
    if let first = failures.compactMap(\.self).first { throw first }
}
