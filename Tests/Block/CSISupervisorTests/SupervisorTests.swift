import CSISupervisor
import Testing

@Suite final class SupervisorTests {
    private let cluster = FakeCluster()
    private var duties: [any SupervisorDuty] = []
    private var now = 0

    init() { restart() }

    private func restart() {
        let supervisor = Supervisor(api: cluster, volumes: cluster) { _ in }
        duties = [Failover(supervisor, delay: .seconds(10)), FenceCompletion(supervisor), FullPoolWatch(supervisor)]
    }

    /// The steps of the passes in that time.
    private func run(_ seconds: Int) async -> [String] {
        for _ in 0..<seconds {
            for index in duties.indices { try? await duties[index].pass(now: .seconds(now)) }
            now += 1
        }
        return cluster.takeSteps()
    }

    @Test func podMovesAfterTheDelayAndTheFence() async throws {
        try cluster.add("pod", "x")
        try cluster.add("other", on: "b", "y")
        cluster.state.nodes["a"] = false
        #expect(await run(10).isEmpty)
        #expect(await run(1) == ["fence x@a", "delete pod", "delete x@a", "NodeLost x"])
        #expect(await run(100).isEmpty)
    }

    @Test func otherWorkloadsStay() async throws {
        try cluster.add("bare", "x") { $0.isMovable = false }
        try cluster.add("mixed", "y", "foreign")
        try cluster.add("inline", "z") { $0.hasOtherStorage = true }
        try cluster.add("stateless")
        cluster.state.nodes["a"] = false
        #expect(await run(100).isEmpty)
    }

    @Test func volumeOfARemainingPodIsNotFenced() async throws {
        try cluster.add("bare", "x", "shared1") { $0.isMovable = false }
        try cluster.add("pod", "x", "y")
        try cluster.add("writer", "shared1", "shared2")
        try cluster.add("partner", "shared2")
        cluster.state.nodes["a"] = false
        #expect(await run(100) == ["fence y@a", "delete pod", "delete y@a", "NodeLost y"])
    }

    @Test func nothingMovesWhileMostNodesAreUnreachableOrUnknown() async throws {
        try cluster.add("pod", "x")
        cluster.state.nodes = ["a": false, "b": false, "c": true]
        #expect(await run(100).isEmpty)
        cluster.state.nodes["b"] = true
        #expect(await run(9).isEmpty)
        cluster.state.failing = ["nodes"]
        #expect(await run(100).isEmpty)
        cluster.state.failing = []
        #expect(await run(10).isEmpty)
        #expect(await run(1).contains("delete pod"))
    }

    @Test func podThatMayNotBeDeletedKeepsItsVolume() async throws {
        try cluster.add("pod", "x")
        try cluster.add("other", "y")
        (cluster.state.nodes["a"], cluster.state.failing) = (false, ["policy for pod"])
        #expect(await run(100) == ["fence y@a", "delete other", "delete y@a", "NodeLost y"])
    }

    @Test func fencedPodRestartsIfItsNodeReturnsDuringTheFailover() async throws {
        try cluster.add("pod", "x")
        (cluster.state.nodes["a"], cluster.state.failing) = (false, ["delete pod"])
        #expect(await run(20) == ["fence x@a"])
        cluster.state.nodes["a"] = true
        restart()
        #expect(await run(100) == ["fence x@a", "stop pod", "delete x@a", "Fenced x"])
    }

    @Test func podStaysUntilAllItsVolumesAreFenced() async throws {
        try cluster.add("pod", "x", "y")
        try cluster.add("other", "z")
        (cluster.state.nodes["a"], cluster.state.failing) = (false, ["fence y@a"])
        #expect(await run(100).filter { $0.hasPrefix("delete") } == ["delete other", "delete z@a"])
    }

    @Test(arguments: ["fence x@a", "delete pod", "delete x@a"])
    func nextControllerCompletesAnInterruptedFailover(step: String) async throws {
        try cluster.add("pod", "x")
        (cluster.state.nodes["a"], cluster.state.failing) = (false, [step])
        _ = await run(20)
        #expect(!cluster.state.attachments.isEmpty)
        cluster.state.failing = []
        restart()
        _ = await run(20)
        #expect(cluster.state.pods.isEmpty && cluster.state.attachments.isEmpty)
    }

    @Test func fullPoolFencesOnlyVolumesWhosePodsAreAllOverdue() async throws {
        try cluster.add("stuck", "x", "y", "roomy") { $0.graceSeconds = 60 }
        try cluster.add("running", "y")
        #expect(await run(300).isEmpty)
        cluster.state.isFull = true
        #expect(await run(90) == ["PoolFull x", "PoolFull y"])
        #expect(await run(300) == ["fence x@a", "delete x@a", "Fenced x"])
    }
}
