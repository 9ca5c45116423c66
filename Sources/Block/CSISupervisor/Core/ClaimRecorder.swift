/// Keeps the claim in each image up to date. CreateVolume does not learn the class, and a volume can be bound again.
struct ClaimRecorder: SupervisorDuty {
    let name = "recording claims"
    let interval = Duration.seconds(60)

    private let supervisor: Supervisor
    private var recorded: Set<Workloads.Volume> = []

    init(_ supervisor: Supervisor) { self.supervisor = supervisor }

    mutating func pass(now: Duration) async throws {
        let all = try await supervisor.api.volumes()
        recorded.formIntersection(all)
        var failure: (any Error)?
        for volume in all where !recorded.contains(volume) {
            do {
                try await supervisor.volumes.record(volume.claim, of: volume.id)
                recorded.insert(volume)
            } catch { failure = error }
        }
        if let failure { throw failure }
    }
}
