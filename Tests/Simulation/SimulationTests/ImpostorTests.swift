import Conditions
import Simulation
import Testing

/// Until there is authentication, any process of the host can say that it is an OSD.
@Suite(.whenOptimised) struct ImpostorTests {
    /// Its groups would answer themselves.
    @Test func anOSDOutlivesOneThatHasItsName() throws {
        let cluster = try SimulatedCluster(seed: 1)
        #expect(cluster.meetImpostors() == 4)
    }
}
