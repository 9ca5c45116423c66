import CSINode
import CSIVolumes
import GRPC
import Testing

@Suite struct FullPoolTests {
    private func fill(_ kubelet: Kubelet, reserve: Int, poolHasReserve: Bool = true) {
        kubelet.node.state.fullPool = FullPool(reason: "the quota", hasReserve: poolHasReserve)
        kubelet.node.state.reserve = reserve
    }

    /// The node records an issue if a device is aborted although it has a reserve.
    @Test(arguments: Kubelet.kinds, [0, 1, 9]) func podEndsWithAnyReserve(kind: String, reserve: Int) async throws {
        let kubelet = Kubelet(kind: kind)
        try await kubelet.publish()
        fill(kubelet, reserve: reserve)
        try await kubelet.unpublish()
        try await kubelet.unstage()
        #expect(kubelet.isClean)
    }

    @Test func abortedDeviceIsNotGivenToTheNextPod() async throws {
        let kubelet = Kubelet()
        try await kubelet.publish()
        fill(kubelet, reserve: 9, poolHasReserve: false)
        try await kubelet.unpublish()
        #expect(kubelet.isClean && kubelet.node.state.reserve == 9)
    }

    @Test(arguments: [0, 1, 2]) func podStartsOnlyWithinTheReserve(reserve: Int) async {
        let kubelet = Kubelet()
        fill(kubelet, reserve: reserve)
        #expect(await status { try await kubelet.stage() } == (reserve == 2 ? nil : .resourceExhausted))
        #expect(kubelet.isClean == (reserve < 2) && kubelet.node.state.isMarked == (reserve == 0))
    }

    @Test func deviceOfAnotherPodIsNotAborted() async throws {
        let kubelet = Kubelet(), node = kubelet.node
        for path in ["/pod", "/other"] { try await kubelet.publish(at: path) }
        fill(kubelet, reserve: 0)
        async let end: Void = kubelet.unpublish()
        while !node.state.isReserveOpen { await Task.yield() }
        #expect(try await kubelet.stats(at: "/other").condition?.message.contains("pool is full") == true)
        node.change { $0.fullPool = nil }
        try await end
        #expect(node.state.mounts.map(\.path) == ["/stage", "/other"] && node.state.aborted.isEmpty)
    }

    @Test(arguments: [false, true]) func onlyKilledProcessGetsTheReserve(isKilled: Bool) async throws {
        let kubelet = Kubelet()
        try await kubelet.publish()
        fill(kubelet, reserve: 1)
        kubelet.node.change { ($0.isBlocked, $0.hasKilledProcess) = (true, isKilled) }
        await kubelet.node.service.releaseKilledProcesses()
        #expect(kubelet.node.state.isReserveOpen == isKilled)
    }
}
