import Conditions
import Simulation
import Testing

/// Without authentication, any process on the host can claim to be an OSD.
@Suite(.whenOptimised) struct ImpostorTests {
    /// The OSD's PGs would send their replies to themselves.
    @Test func osdSurvivesImpostorWithItsID() throws {
        let cluster = try SimulatedCluster(seed: 1)
        #expect(cluster.connectImpostors() == 4)
    }
}
